// Steps that must not cost a write: a transfer of the leadership, and a second voter that is absent.

#include <gtest/gtest.h>

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "cluster_steps.h"
#include "server/membership/second_voter.h"
#include "sim_cluster.h"

namespace kvd::server {
namespace {

using sim::SimCluster;

using std::chrono::milliseconds;
using std::chrono::seconds;

Error AddVoter(SimCluster& cluster, size_t on, size_t slot) {
  const Member member = cluster.Joining(slot, /*learner=*/false);
  return ResultOf(cluster, [&](auto done) { cluster.node(on).members().Add(member, done); });
}

Error RemoveMember(SimCluster& cluster, size_t on, size_t slot) {
  return ResultOf(cluster, [&](auto done) { cluster.node(on).members().Remove(cluster.id(slot), done); });
}

void AwaitReady(SimCluster& cluster, size_t member) {
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.node(member).own_membership().ready(); }));
}

TEST(Transfer, PutsOnEveryMember_EachTakesEffectOnce) {
  for (uint64_t seed = 1; seed <= 6; ++seed) {
    SCOPED_TRACE(seed);
    SimCluster cluster({.members = 3, .seed = seed, .max_delay = milliseconds(seed % 2 == 0 ? 5 : 80)});
    ASSERT_TRUE(cluster.WaitForLeader());
    cluster.RunFor(seconds(3));
    const size_t leader = cluster.Leader().value_or(0);
    const size_t successor = (leader + 1) % 3;
    const int64_t before = cluster.node(leader).store().current_revision();
    std::vector<std::shared_ptr<SimCluster::Result>> puts;
    for (size_t i = 0; i < 150; ++i) {
      if (i == 30) cluster.node(leader).replica().MoveLeader(cluster.id(successor), [](Error) {});
      puts.push_back(cluster.Put(i % 3, "key", std::to_string(i)));
      cluster.RunFor(milliseconds(3));
    }
    cluster.RunFor(seconds(8));
    EXPECT_EQ(cluster.Leader(), successor);
    for (const auto& put : puts) ASSERT_TRUE(put->finished && put->outcome.error == Error::kOk);
    EXPECT_EQ(cluster.node(leader).store().current_revision(), before + 150);
  }
}

// One of the two followers becomes the leader itself.
// The same 4 MB are written each time. Overwritten and compacted, they leave a small database.
TEST(ReturningMember, GetsTheSmallerOfLogAndSnapshot) {
  for (const bool overwrites : {false, true}) {
    SimCluster::Options options;
    options.node.settings.catch_up_time = seconds(600);
    options.node.limits.snapshot_point_every = 5;
    options.node.limits.snapshot_cost_bytes = 1 << 20;
    SimCluster cluster(options);
    cluster.RunFor(seconds(5));
    const size_t leader = cluster.Leader().value_or(0);
    const size_t absent = (leader + 1) % 3;
    cluster.Isolate(absent, true);
    for (int i = 0; i < 40; ++i) {
      cluster.Put(leader, overwrites ? "key" : std::to_string(i), std::string(100'000, 'v'));
      cluster.RunFor(milliseconds(100));
    }
    std::string compaction;
    AppendUint64Field(compaction, 1, static_cast<uint64_t>(cluster.node(leader).store().current_revision()));
    cluster.Propose(leader, RequestField::kCompaction, compaction);
    cluster.RunFor(seconds(2));
    cluster.Isolate(absent, false);
    cluster.RunFor(seconds(5));
    EXPECT_TRUE(cluster.Converged());
    EXPECT_EQ(cluster.snapshots_received(absent), overwrites ? 1 : 0);
  }
}

TEST(HungLeader, LeaseRequestsAtBothFollowers_EndSoonAfterTheElection) {
  for (uint64_t seed = 1; seed <= 6; ++seed) {
    SCOPED_TRACE(seed);
    int responses = 0;
    SimCluster cluster({.members = 3, .seed = seed});
    ASSERT_TRUE(cluster.WaitForLeader());
    std::string grant;
    AppendInt64Field(grant, 1, 60);
    AppendInt64Field(grant, 2, 77);
    cluster.Propose(0, RequestField::kLeaseGrant, grant);
    cluster.RunFor(seconds(3));
    const size_t leader = cluster.Leader().value_or(0);
    cluster.Pause(leader, seconds(30));
    for (const size_t follower : {(leader + 1) % 3, (leader + 2) % 3}) {
      cluster.node(follower).leases().Renew({77}, [&](Error error, const std::vector<int64_t>& ttls) {
        EXPECT_EQ(error, Error::kOk);
        EXPECT_EQ(ttls, std::vector<int64_t>{60});
        ++responses;
      });
      cluster.node(follower).leases().TimeToLive(77, false, [&](Error error, const Lessor::Info&) {
        EXPECT_EQ(error, Error::kOk);
        ++responses;
      });
    }
    ASSERT_TRUE(cluster.RunUntil([&] { return cluster.Leader().value_or(leader) != leader; }));
    cluster.RunFor(milliseconds(500));
    EXPECT_EQ(responses, 4);
  }
}

TEST(SecondVoter, NeverStarts_WritesGoOnAndItCanBeRemoved) {
  SimCluster cluster({.members = 1, .spare = 2, .seed = 5});
  AwaitReady(cluster, 0);
  for (const size_t slot : {1, 2}) {
    ASSERT_EQ(AddVoter(cluster, 0, slot), Error::kOk);
    EXPECT_EQ(PutOn(cluster, 0), Error::kOk);
    cluster.Crash(0);
    cluster.Restart(0);
    AwaitReady(cluster, 0);
    EXPECT_EQ(PutOn(cluster, 0), Error::kOk);
    EXPECT_EQ(RemoveMember(cluster, 0, slot), Error::kOk);
  }
}

TEST(SecondVoter, HasStarted_IsNeededForEveryWrite) {
  SimCluster cluster({.members = 1, .spare = 1, .seed = 6});
  AwaitReady(cluster, 0);
  ASSERT_EQ(AddVoter(cluster, 0, 1), Error::kOk);
  EXPECT_EQ(PutOn(cluster, 0), Error::kOk);
  ASSERT_TRUE(cluster.BootJoined(1, cluster.node(0).cluster().View()->Members()).ok());
  AwaitReady(cluster, 1);
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.Converged(); }));
  cluster.Isolate(1, true);
  EXPECT_NE(PutOn(cluster, 0), Error::kOk);
  EXPECT_NE(PutOn(cluster, 1), Error::kOk);
  cluster.Crash(0);
  cluster.Restart(0);
  EXPECT_NE(PutOn(cluster, 0), Error::kOk);
}

// Two of three voters would be a quorum without the first.
TEST(SecondVoter, IsAbsent_NoThirdIsAddedEvenWithoutTheStrictCheck) {
  SimCluster::Options options{.members = 1, .spare = 2, .seed = 7};
  options.node.settings.strict_reconfig_check = false;
  SimCluster cluster(options);
  AwaitReady(cluster, 0);
  ASSERT_EQ(AddVoter(cluster, 0, 1), Error::kOk);
  EXPECT_NE(AddVoter(cluster, 0, 2), Error::kOk);
  EXPECT_EQ(cluster.node(0).cluster().View()->members.size(), 2u);
  EXPECT_EQ(PutOn(cluster, 0), Error::kOk);
}

// A removed voter that does not know it yet could form a quorum with the unstarted one.
TEST(SecondVoter, AMemberWasRemovedSinceItsAddition_IsNotRecognised) {
  ClusterView view;
  view.local_id = 1;
  view.members[1].id = 1;
  view.members[1].name = "first";
  const uint64_t second = MarkIfSecondVoter(view, 0x1234'5678'9abc'def0);
  view.members[second].id = second;
  EXPECT_EQ(UnstartedSecondVoter(view), second);
  EXPECT_EQ(MarkIfSecondVoter(view, 3), 3u);
  view.removed.insert(3);
  EXPECT_EQ(UnstartedSecondVoter(view), 0u);
}

TEST(CommitIndex, NoWriteFollows_IsKnownAfterACrashWithoutAQuorum) {
  SimCluster cluster({.members = 3, .seed = 9});
  for (size_t i = 0; i < 3; ++i) AwaitReady(cluster, i);
  cluster.RunFor(seconds(3));
  ASSERT_EQ(PutOn(cluster, 0), Error::kOk);
  const int64_t revision = cluster.node(0).store().current_revision();
  cluster.RunFor(seconds(1));
  for (size_t i = 0; i < 3; ++i) cluster.Crash(i);
  cluster.Restart(0);
  cluster.RunFor(seconds(3));
  EXPECT_EQ(cluster.node(0).store().current_revision(), revision);
}

}  // namespace
}  // namespace kvd::server
