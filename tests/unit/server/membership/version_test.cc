#include "server/membership/version.h"

#include "gtest/gtest.h"
#include "server/membership/version_rules.h"

namespace kvd::server {
namespace {

TEST(Version, ParsesAndPrints) {
  auto version = ParseVersion("3.7.1");
  ASSERT_TRUE(version.ok());
  EXPECT_EQ(*version, (Version{3, 7, 1}));
  EXPECT_EQ(version->ToString(), "3.7.1");
  EXPECT_EQ(version->Cluster().ToString(), "3.7.0");
  EXPECT_EQ(ParseVersion("3.6.0-rc.1")->minor, 6);
  for (const char* bad : {"", "3", "3.7", "3.7.", "a.b.c", "3.7.1.2", "-3.7.1", "3.+7.1", "not_decided"}) {
    EXPECT_FALSE(ParseVersion(bad).ok()) << bad;
  }
}

TEST(Version, OrdersByNumber) {
  EXPECT_LT((Version{3, 9, 0}), (Version{3, 10, 0}));
  EXPECT_LT(kMinClusterVersion, ServerVersion());
}

TEST(WantedVersion, OfAnOlderEtcd_StaysUntilItIsReleased) {
  const auto minor = [](int64_t current, const DowngradeInfo& downgrade,
                        std::optional<Version> oldest = ServerVersion()) {
    ClusterView view;
    view.version = Version{3, current, 0};
    view.downgrade = downgrade;
    return WantedVersion(view, oldest).minor;
  };
  EXPECT_EQ(minor(0, {}), 7);
  EXPECT_EQ(minor(4, {}), 7);
  EXPECT_EQ(minor(5, {}), 5);
  EXPECT_EQ(minor(6, {}), 6);
  EXPECT_EQ(minor(5, {}, Version{3, 6, 9}), 6);
  EXPECT_EQ(minor(5, ReleasedVersion()), 7);
  EXPECT_EQ(minor(5, ReleasedVersion(), Version{3, 5, 9}), 5);
  EXPECT_EQ(minor(5, ReleasedVersion(), std::nullopt), 5);
  EXPECT_EQ(minor(7, {true, "3.6.0"}), 6);
  EXPECT_EQ(minor(5, {true, "3.4.0"}), 5);
}

}  // namespace
}  // namespace kvd::server
