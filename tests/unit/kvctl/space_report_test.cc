#include "status/space_report.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace kvd::ctl {
namespace {

using ::testing::ContainsRegex;
using ::testing::HasSubstr;
using ::testing::Not;

kvdpb::KeySpace Space(int64_t keys, int64_t bytes) {
  kvdpb::KeySpace space;
  space.set_keys(keys);
  space.set_bytes(bytes);
  return space;
}

void AddPart(const std::string& name, int64_t keys, int64_t bytes, kvdpb::SpaceResponse* answer) {
  kvdpb::PartSpace* part = answer->add_parts();
  part->set_name(name);
  *part->mutable_space() = Space(keys, bytes);
}

TEST(SpaceReport, ShowsTheLargestPartsAndTheSumOfTheOthers) {
  kvdpb::SpaceResponse answer;
  *answer.mutable_total() = Space(10, 5000);
  AddPart("/a/pods/", 6, 3000, &answer);
  AddPart("/a/\n", 1, 1000, &answer);
  const std::string text = DescribeSpace("/a/", answer);
  EXPECT_THAT(text, ContainsRegex("all of /a/ +10 "));
  EXPECT_THAT(text, ContainsRegex("\n/a/pods/ +6 "));
  EXPECT_THAT(text, ContainsRegex("\n/a/\\\\n +1 ")) << "odd bytes are escaped";
  EXPECT_THAT(text, ContainsRegex("\n\\(others\\) +3 "));
  EXPECT_EQ(OnlyPartOf(answer), "");
}

TEST(SpaceReport, NamesAnOnlyPart) {
  kvdpb::SpaceResponse answer;
  *answer.mutable_total() = Space(10, 5000);
  AddPart("/a/", 10, 5000, &answer);
  EXPECT_EQ(OnlyPartOf(answer), "/a/");
  EXPECT_THAT(DescribeSpace("", answer), Not(HasSubstr("others")));
  answer.mutable_parts(0)->set_name("/a");
  EXPECT_EQ(OnlyPartOf(answer), "") << "a key, not a prefix";
}

}  // namespace
}  // namespace kvd::ctl
