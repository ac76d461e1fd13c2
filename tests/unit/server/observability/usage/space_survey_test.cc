#include "server/observability/usage/space_survey.h"

#include <gtest/gtest.h>

#include <string>

#include "kvdpb/usage.pb.h"
#include "service_fixture.h"

namespace kvd::server {
namespace {

using storage::KeySpace;

std::string NamesOf(SpaceSurvey& survey) {
  std::string names;
  for (const SpaceSurvey::Part& part : survey.TakeLargest()) names += part.name + " ";
  return names;
}

TEST(SpaceSurvey, AddsUpKeysByTheirNextPart_TheLargestFirst) {
  SpaceSurvey survey("/a/", 3);
  survey.Add("/a/b", {.keys = 1, .bytes = 3});
  survey.Add("/a/b/x", {.keys = 1, .bytes = 1});
  survey.Add("/a/b/y/z", {.keys = 1, .bytes = 1, .old_versions = 4, .old_bytes = 10});
  survey.Add("/a/c:d", {.keys = 1, .bytes = 5});
  survey.Add("/a/e", {.keys = 0, .bytes = 0, .old_versions = 2, .old_bytes = 1});
  EXPECT_EQ(survey.total(), (KeySpace{.keys = 4, .bytes = 10, .old_versions = 6, .old_bytes = 11}));
  const std::vector<SpaceSurvey::Part> parts = survey.TakeLargest();
  ASSERT_EQ(parts.size(), 3);
  EXPECT_EQ(parts[0].name, "/a/b/");
  EXPECT_EQ(parts[0].space, (KeySpace{.keys = 2, .bytes = 2, .old_versions = 4, .old_bytes = 10}));
  EXPECT_EQ(parts[1].name, "/a/c:");
  EXPECT_EQ(parts[2].name, "/a/b");
}

TEST(SpaceSurvey, ASeparatorAtTheBeginningIsNoPart) {
  SpaceSurvey survey("", 10);
  survey.Add("/a", {.bytes = 1});
  survey.Add("/a/b", {.bytes = 3});
  survey.Add("b", {.bytes = 2});
  EXPECT_EQ(NamesOf(survey), "/a/ b /a ");
}

TEST(SpaceSurvey, KeepsNoLongNamesAndNoMorePartsThanAskedFor) {
  SpaceSurvey survey("", 10);
  for (int i = 100; i < 1000; ++i) {
    survey.Add("key" + std::to_string(i) + std::string(10'000, 'x'), {.keys = 1, .bytes = i});
  }
  const std::vector<SpaceSurvey::Part> parts = survey.TakeLargest();
  ASSERT_EQ(parts.size(), 10);
  EXPECT_EQ(parts[0].space.bytes, 999);
  EXPECT_EQ(parts[9].space.bytes, 990);
  EXPECT_EQ(parts[0].name.size(), SpaceSurvey::kMaxNameBytes);
}

class SpaceTest : public ServiceTest {
 protected:
  kvdpb::SpaceResponse SpaceOf(const std::string& prefix) {
    kvdpb::SpaceRequest request;
    request.set_prefix(prefix);
    return Call<kvdpb::SpaceResponse>("/kvdpb.Usage/Space", request);
  }
};

TEST_F(SpaceTest, CountsKeysAndTheirHistory) {
  // More keys than are looked at in one step.
  for (int i = 100; i < 700; ++i) Put("/many/" + std::to_string(i), "v");
  Put("/few/a", std::string(100'000, 'x'));
  Put("/few/a", "short");
  etcdserverpb::DeleteRangeRequest all_many;
  all_many.set_key("/many/1");
  all_many.set_range_end("/many/2");
  Call<etcdserverpb::DeleteRangeResponse>("KV/DeleteRange", all_many);

  const kvdpb::SpaceResponse space = SpaceOf("");
  EXPECT_EQ(space.total().keys(), 501);
  EXPECT_EQ(space.total().old_versions(), 1 + 2 * 100) << "each deletion is a version too";
  ASSERT_EQ(space.parts_size(), 2);
  EXPECT_EQ(space.parts(0).name(), "/few/");
  EXPECT_EQ(space.parts(0).space().keys(), 1);
  EXPECT_GT(space.parts(0).space().old_bytes(), 100'000);
  EXPECT_EQ(space.parts(1).space().keys(), 500);

  EXPECT_EQ(SpaceOf("/many/").parts_size(), 20) << "without a limit of the caller";
  EXPECT_EQ(SpaceOf("/none").total().keys(), 0);
}

}  // namespace
}  // namespace kvd::server
