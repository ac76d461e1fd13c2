#include "members/stateful_set.h"

#include "gtest/gtest.h"

namespace kvd::ctl {
namespace {

TEST(StatefulSetPod, Runs_OnlyTheMemberWithItsNameOrHostName) {
  StatefulSetPod pod;
  pod.name = "kvd-1";
  EXPECT_TRUE(pod.Runs("kvd-1", {"http://10.0.0.1:2380"}));
  EXPECT_TRUE(pod.Runs("", {"http://10.0.0.1:2380", "https://kvd-1.kvd.default.svc:2380"}));
  EXPECT_TRUE(pod.Runs("second", {"http://kvd-1:2380"}));
  EXPECT_FALSE(pod.Runs("kvd-10", {"http://kvd-10.kvd:2380"}));
  EXPECT_FALSE(pod.Runs("kvd-0", {"http://kvd-0.kvd-1.svc:2380"}));
}

TEST(StatefulSetPod, IsSurplusMember_OnlyBeyondTheReplicasOfItsOwnSet) {
  StatefulSetPod pod;
  pod.set = "kvd";
  pod.replicas = 3;
  EXPECT_TRUE(pod.IsSurplusMember("kvd-3"));
  EXPECT_FALSE(pod.IsSurplusMember("kvd-2"));
  EXPECT_FALSE(pod.IsSurplusMember("kvd-replica-3"));
  EXPECT_FALSE(pod.IsSurplusMember(""));
  pod.replicas = 0;
  EXPECT_FALSE(pod.IsSurplusMember("kvd-3"));
}

}  // namespace
}  // namespace kvd::ctl
