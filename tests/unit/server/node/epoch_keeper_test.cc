// How whole members agree on their history and keep it. The operator's runs of the simulation and
// tests/conformance/cluster/histories.py let members of different histories meet.
#include "server/node/cluster/epoch_keeper.h"

#include <gtest/gtest.h>

#include <chrono>
#include <optional>
#include <string>

#include "etcdserverpb/rpc.pb.h"
#include "server/disk/data_version.h"
#include "server/requests/log_entry.h"
#include "sim_cluster.h"

namespace kvd::server {
namespace {

using sim::SimCluster;
using std::chrono::seconds;

constexpr const char* kMemberDir = "/data/member";

// The ID, once all members run, serve, know it, and have its lease.
std::optional<uint64_t> AgreedEpoch(SimCluster& cluster) {
  const bool agreed = cluster.RunUntil([&] {
    for (size_t i = 0; i < cluster.size(); ++i) {
      if (!cluster.alive(i) || !cluster.node(i).own_membership().ready()) return false;
      const uint64_t id = cluster.node(i).epoch().id();
      const auto lease = cluster.node(i).lessor().TimeToLive(LeaseOfGeneration(GenerationOf(id)), false);
      if (id != cluster.node(0).epoch().id() || !lease.ok() || lease->granted_ttl_s != TtlOfEpoch(id))
        return false;
    }
    return true;
  });
  return agreed ? std::optional(cluster.node(0).epoch().id()) : std::nullopt;
}

void Apply(SimCluster& cluster, RequestField field, const google::protobuf::MessageLite& request) {
  const auto result = cluster.Propose(0, field, request.SerializeAsString());
  ASSERT_TRUE(cluster.RunUntil([&] { return result->finished; }));
  ASSERT_EQ(result->outcome.error, Error::kOk);
}

void RevokeLease(SimCluster& cluster, uint64_t epoch) {
  etcdserverpb::LeaseRevokeRequest request;
  request.set_id(LeaseOfGeneration(GenerationOf(epoch)));
  Apply(cluster, RequestField::kLeaseRevoke, request);
}

// As kvd 0.2.0 does when it starts.
void DropStoredEpoch(SimCluster& cluster, size_t i) {
  DataVersion version = ReadDataVersion(cluster.fs(i), kMemberDir).value().value();
  version.epoch.reset();
  ASSERT_TRUE(WriteDataVersion(cluster.fs(i), kMemberDir, version).ok());
}

TEST(EpochKeeper, TwoFoundingsWithEqualSettings_HaveDifferentHistories_AndRefuseEachOther) {
  SimCluster first({.seed = 1});
  SimCluster second({.seed = 2});
  const std::optional<uint64_t> id = AgreedEpoch(first);
  ASSERT_TRUE(id && AgreedEpoch(second));
  ASSERT_EQ(first.node(0).cluster_id(), second.node(0).cluster_id());
  EXPECT_EQ(GenerationOf(*id), 1U);
  EXPECT_EQ(*id & kNamedLate, 0U);
  EXPECT_TRUE(first.node(0).OnGreeting(first.id(1), first.node(1).GreetingFor(first.id(0))).ok());
  EXPECT_TRUE(absl::IsFailedPrecondition(
      first.node(0).OnGreeting(first.id(1), second.node(1).GreetingFor(first.id(0)))));
  EXPECT_EQ(first.node(0).epoch().refused_members(), 1U);
  EXPECT_TRUE(first.node(0).OnGreeting(first.id(1), "").ok()) << "a member of etcd";
}

TEST(EpochKeeper, FounderThatAnotherHistoryHasRemoved_DoesNotTakeItsId) {
  SimCluster cluster({.seed = 1});
  ASSERT_EQ(cluster.node(0).epoch().id(), 0U);
  const Greeting leftover{.id = MakeEpochId(1, /*named_late=*/false, 77), .removed_you = true};
  EXPECT_FALSE(cluster.node(0).OnGreeting(cluster.id(1), EncodeGreeting(leftover)).ok());
  EXPECT_NE(AgreedEpoch(cluster).value_or(leftover.id), leftover.id);
}

TEST(EpochKeeper, CrashesDuringTheFounding_LeaveOneHistory) {
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    SimCluster cluster({.seed = seed});
    ASSERT_TRUE(cluster.WaitForLeader());
    for (int crash = 0; crash < 2; ++crash) {
      const size_t victim = cluster.Leader().value_or(cluster.random().Below(3));
      cluster.RunFor(std::chrono::microseconds(cluster.random().Below(15'000)));
      cluster.Crash(victim);
      cluster.RunUntil([&] { return cluster.Leader().has_value(); }, seconds(5));
      cluster.Restart(victim);
    }
    EXPECT_TRUE(AgreedEpoch(cluster)) << seed << cluster.Describe();
  }
}

TEST(EpochKeeper, DataOfAnEarlierVersion_FindTheIdInTheirLog) {
  SimCluster cluster({.seed = 3});
  const std::optional<uint64_t> id = AgreedEpoch(cluster);
  ASSERT_TRUE(id);
  const auto put = cluster.Put(0, "k", "v");
  ASSERT_TRUE(cluster.RunUntil([&] { return put->finished && cluster.Converged(); }));
  cluster.RunFor(seconds(1));
  cluster.Kill(2);
  DropStoredEpoch(cluster, 2);
  cluster.Restart(2);
  ASSERT_EQ(cluster.node(2).store().applied().index, 0U) << "the lease must be only in the log";
  EXPECT_EQ(AgreedEpoch(cluster), id);
  EXPECT_EQ(cluster.node(0).epoch().refused_members(), 0U);
}

TEST(EpochKeeper, UpgradedCluster_GetsOneIdThatIsMarkedAsLate) {
  SimCluster cluster({.seed = 4});
  const std::optional<uint64_t> id = AgreedEpoch(cluster);
  ASSERT_TRUE(id);
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.Converged(); }));
  // Leaves the data of a cluster that never had an ID.
  etcdserverpb::LeaseRevokeRequest revoke;
  revoke.set_id(LeaseOfGeneration(1));
  raft::Entry entry;
  entry.data = base::SharedBytes(EncodeLogEntry(1, RequestField::kLeaseRevoke, revoke.SerializeAsString()));
  for (size_t i = 0; i < 3; ++i) cluster.Kill(i);
  for (size_t i = 0; i < 3; ++i) {
    ASSERT_TRUE(cluster.AppendToLog(i, {entry}).ok());
    DropStoredEpoch(cluster, i);
  }
  for (size_t i = 0; i < 3; ++i) cluster.Restart(i);
  const std::optional<uint64_t> late = AgreedEpoch(cluster);
  ASSERT_TRUE(late);
  EXPECT_NE(*late & kNamedLate, 0U);
}

TEST(EpochKeeper, LeaseRevokedOrForgedByAClientOfEtcd_IsPutBack) {
  SimCluster cluster({.seed = 6});
  const std::optional<uint64_t> id = AgreedEpoch(cluster);
  ASSERT_TRUE(id);
  RevokeLease(cluster, *id);
  EXPECT_EQ(AgreedEpoch(cluster), id);

  RevokeLease(cluster, *id);
  etcdserverpb::LeaseGrantRequest forged;
  forged.set_id(LeaseOfGeneration(1));
  forged.set_ttl(TtlOfEpoch(*id) ^ 1);
  Apply(cluster, RequestField::kLeaseGrant, forged);
  EXPECT_EQ(AgreedEpoch(cluster), id);
}

TEST(EpochKeeper, ForcedMember_BeginsAHistory_AndLeavesTheOthersAlone) {
  SimCluster cluster({.seed = 7});
  const std::optional<uint64_t> id = AgreedEpoch(cluster);
  ASSERT_TRUE(id);
  cluster.Kill(0);
  ASSERT_TRUE(cluster.ForceNewCluster(0).ok());
  cluster.Restart(0);
  cluster.RunFor(seconds(10));
  ASSERT_TRUE(cluster.alive(0) && cluster.node(0).own_membership().ready());
  EXPECT_EQ(GenerationOf(cluster.node(0).epoch().id()), 2U);
  EXPECT_TRUE(cluster.node(0).lessor().Exists(LeaseOfGeneration(2)));
  EXPECT_FALSE(cluster.node(0).lessor().Exists(LeaseOfGeneration(1)));
  EXPECT_EQ(cluster.node(1).epoch().id(), *id);
  EXPECT_EQ(cluster.node(1).cluster().View()->members.size(), 3U);
}

}  // namespace
}  // namespace kvd::server
