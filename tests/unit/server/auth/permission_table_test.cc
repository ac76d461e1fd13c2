#include "server/auth/permission_table.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

namespace kvd::server {
namespace {

const std::string kOpenEnd(1, '\0');

// The parameter: how many permissions each role has.
class KeyUnionTest : public ::testing::TestWithParam<size_t> {
 protected:
  // Each text is a key of one letter, and the end of its interval.
  static KeyUnion UnionOf(const std::vector<std::string>& permissions) {
    KeyUnion keys;
    for (size_t first = 0; first < permissions.size(); first += GetParam()) {
      auto role = std::make_shared<KeySet>();
      for (size_t i = first; i < std::min(first + GetParam(), permissions.size()); ++i)
        role->Add(permissions[i].substr(0, 1), permissions[i].substr(1));
      role->Join();
      keys.Add(role);
    }
    return keys;
  }
};
INSTANTIATE_TEST_SUITE_P(Roles, KeyUnionTest, ::testing::Values<size_t>(1, 2, 100));

TEST_P(KeyUnionTest, Intervals_ThatAdjoin_CoverTogether) {
  const KeyUnion keys = UnionOf({"ce", "ac", "g", "x" + kOpenEnd, "uy"});
  EXPECT_TRUE(keys.Covers("u", kOpenEnd));
  EXPECT_TRUE(keys.Covers("a", "e"));
  EXPECT_FALSE(keys.Covers("a", "f"));
  EXPECT_TRUE(keys.Covers("g", ""));
  EXPECT_FALSE(keys.Covers("g", "h"));
  EXPECT_FALSE(keys.Covers("g", kOpenEnd));
  EXPECT_TRUE(keys.Covers("y", kOpenEnd));
}

// The answers are those of etcd's interval tree. Each text is an interval of single letters.
TEST_P(KeyUnionTest, IntervalThatEndsBeforeItsKey_IsPermittedAsByEtcd) {
  struct Case {
    std::vector<std::string> permissions;
    std::string interval;
    bool permitted;
  };
  const Case cases[] = {
      {{"de", "bp"}, "ic", false},
      {{"de", "bp"}, "ie", true},
      {{"bp", "de"}, "ic", true},
      {{"hi", "gl", "bo"}, "me", false},
      {{"en", "ai", "ho", "ck", "ik", "ao"}, "je", true},
      {{"en", "ai", "ho", "ck", "ik", "ao"}, "nd", false},
      {{"mo", "eg", "ik", "df", "bg", "cp", "ek"}, "fc", false},
  };
  for (const Case& one : cases) {
    const KeyUnion keys = UnionOf(one.permissions);
    EXPECT_EQ(keys.Covers(one.interval.substr(0, 1), one.interval.substr(1)), one.permitted) << one.interval;
    EXPECT_TRUE(keys.Covers(one.interval.substr(0, 1), "")) << one.interval;
  }
}

}  // namespace
}  // namespace kvd::server
