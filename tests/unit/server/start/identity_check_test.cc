#include "server/start/identity_check.h"

#include <map>
#include <string>

#include "base/log.h"
#include "base/strings.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace kvd::server {
namespace {

using testing::HasSubstr;

constexpr char kThree[] = "m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m3=http://10.0.0.3:2380";

TEST(CheckIdentity, AnotherMembersDirectoryIsRefused) {
  Config config = DefaultConfig();
  config.name = "m1";
  config.data_dir = "/data";
  config.advertise_peer_urls = *ParseUrlList("http://10.0.0.1:2380");
  config.initial_cluster = kThree;
  auto members = InitialMembers(config);
  ASSERT_TRUE(members.ok());
  std::map<std::string, uint64_t> ids;
  for (const Member& member : *members) ids[member.name] = member.id;

  EXPECT_TRUE(CheckIdentity(config, ids["m1"], 7, *members).ok());
  absl::Status status = CheckIdentity(config, ids["m2"], 7, *members);
  EXPECT_EQ(status.code(), absl::StatusCode::kFailedPrecondition);
  EXPECT_THAT(std::string(status.message()),
              HasSubstr("the data directory /data belongs to member " + base::HexId(ids["m2"]) +
                        " (\"m2\", http://10.0.0.2:2380)"));
  // Without members in the database, only the settings count.
  EXPECT_FALSE(CheckIdentity(config, ids["m2"], 7, {}).ok());
  EXPECT_TRUE(CheckIdentity(config, ids["m1"], 7, {}).ok());
  EXPECT_TRUE(CheckIdentity(config, 12345, 7, {}).ok());
  // A member whose URLs have been changed, or that was renamed, is still itself.
  config.advertise_peer_urls = *ParseUrlList("http://10.0.0.8:2380");
  config.name = "other";
  EXPECT_TRUE(CheckIdentity(config, ids["m2"], 7, *members).ok());
}

TEST(CheckIdentity, AnotherClustersDirectoryIsRefused) {
  Config config = DefaultConfig();
  config.name = "m1";
  config.data_dir = "/data";
  config.advertise_peer_urls = *ParseUrlList("http://10.0.0.1:2380");
  config.initial_cluster = kThree;
  const std::vector<Member> others = {{41, {"http://10.9.9.1:2380"}, false, "m1", {}},
                                      {42, {"http://10.9.9.2:2380"}, false, "m2", {}}};
  absl::Status status = CheckIdentity(config, 41, 7, others);
  EXPECT_EQ(status.code(), absl::StatusCode::kFailedPrecondition);
  EXPECT_THAT(std::string(status.message()), HasSubstr("--initial-cluster names other members"));
  EXPECT_THAT(std::string(status.message()), HasSubstr("member recover m1 --data-dir=/data"));
  // If the settings name no other member, the URLs of this one may have changed.
  config.initial_cluster = "m1=http://10.0.0.1:2380";
  EXPECT_TRUE(CheckIdentity(config, 41, 7, others).ok());
}

TEST(CheckIdentity, UrlsAreSpelledDifferently_AdvisesNoForcedCluster) {
  const std::vector<Member> members = {{1, {"http://a:1"}, false, "m1", {}},
                                       {2, {"http://b:1"}, false, "m2", {}}};
  for (const std::string url : {"https://a:1", "http://A:1", "http://a.example:1", "http://10.0.0.1:1"}) {
    Config config = DefaultConfig();
    config.name = "m1";
    config.advertise_peer_urls = *ParseUrlList(url);
    config.initial_cluster = "m1=" + url + ",m2=https://b:1";
    const std::string text(CheckIdentity(config, 1, 7, members).message());
    EXPECT_THAT(text, HasSubstr("`kvctl member update 1 --peer-urls=" + url + "`"));
    EXPECT_THAT(text, ::testing::Not(HasSubstr("--force-new-cluster")));
  }
}

}  // namespace
}  // namespace kvd::server
