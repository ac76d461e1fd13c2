#include "commands/access.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace kvd::ctl {
namespace {

using authpb::Permission;
using Grant = AccessAnswer::Grant;
using ::testing::ElementsAre;

const std::string kOpen(1, '\0');

Grant Make(const std::string& role, Permission::Type type, const std::string& key,
           const std::string& end = "") {
  Grant grant{role, {}};
  grant.permission.set_permtype(type);
  grant.permission.set_key(key);
  grant.permission.set_range_end(end);
  return grant;
}

struct Verdict {
  std::vector<std::string> roles;
  std::string refused;
};

// The roles that decide, or the first key without a permission.
Verdict Decide(const std::vector<Grant>& grants, Permission::Type needed, const std::string& key,
               const std::string& end = "") {
  AccessAnswer answer;
  answer.needed = needed;
  FindGrants(grants, key, end, &answer);
  Verdict verdict;
  for (const Grant& grant : answer.grants) verdict.roles.push_back(grant.role);
  verdict.refused = answer.refused_key.value_or("");
  EXPECT_NE(answer.grants.empty(), answer.allowed());
  return verdict;
}

TEST(Access, SingleKey) {
  const std::vector<Grant> grants = {Make("r", Permission::READ, "a", "c"), Make("w", Permission::WRITE, "b"),
                                     Make("rw", Permission::READWRITE, "x", kOpen)};
  EXPECT_THAT(Decide(grants, Permission::READ, "a").roles, ElementsAre("r"));
  EXPECT_THAT(Decide(grants, Permission::WRITE, "b").roles, ElementsAre("w"));
  EXPECT_THAT(Decide(grants, Permission::WRITE, "zz").roles, ElementsAre("rw"));
  EXPECT_EQ(Decide(grants, Permission::WRITE, "a").refused, "a");
  EXPECT_EQ(Decide(grants, Permission::READ, "c").refused, "c");
  EXPECT_EQ(Decide(grants, Permission::WRITE, std::string("b\0", 2)).refused, std::string("b\0", 2));
  EXPECT_EQ(Decide({}, Permission::READ, "a").refused, "a");
}

// Members join the permissions of all roles of a user.
TEST(Access, Interval_SeveralPermissionsCoverItTogether) {
  const std::vector<Grant> grants = {Make("small", Permission::READ, "a", "b"),
                                     Make("first", Permission::READ, "a", "c"),
                                     Make("second", Permission::READWRITE, "b", "e")};
  EXPECT_THAT(Decide(grants, Permission::READ, "a", "c").roles, ElementsAre("first"));
  EXPECT_THAT(Decide(grants, Permission::READ, "a", "e").roles, ElementsAre("first", "second"));
  EXPECT_EQ(Decide(grants, Permission::READ, "a", "f").refused, "e");
  EXPECT_EQ(Decide(grants, Permission::READ, "a", kOpen).refused, "e");
  EXPECT_EQ(Decide(grants, Permission::WRITE, "a", "e").refused, "a");
}

TEST(Access, SingleKeysDoNotCoverAnInterval) {
  const std::vector<Grant> grants = {Make("r", Permission::READ, "a"), Make("r", Permission::READ, "b")};
  EXPECT_EQ(Decide(grants, Permission::READ, "a", "c").refused, std::string("a\0", 2));
  // This one has no other key.
  EXPECT_THAT(Decide(grants, Permission::READ, "a", std::string("a\0", 2)).roles, ElementsAre("r"));
}

TEST(Access, EveryKey) {
  const std::vector<Grant> every = {Make("root", Permission::READWRITE, "", kOpen)};
  EXPECT_THAT(Decide(every, Permission::WRITE, kOpen, kOpen).roles, ElementsAre("root"));
  EXPECT_THAT(Decide(every, Permission::READ, "a", kOpen).roles, ElementsAre("root"));
  const std::vector<Grant> from_first = {Make("all", Permission::READ, kOpen, kOpen)};
  EXPECT_THAT(Decide(from_first, Permission::READ, kOpen, kOpen).roles, ElementsAre("all"));
  const std::vector<Grant> halves = {Make("low", Permission::READ, kOpen, "m"),
                                     Make("high", Permission::READ, "m", kOpen)};
  EXPECT_THAT(Decide(halves, Permission::READ, kOpen, kOpen).roles, ElementsAre("low", "high"));
}

}  // namespace
}  // namespace kvd::ctl
