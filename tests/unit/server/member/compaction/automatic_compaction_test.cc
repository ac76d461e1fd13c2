#include "server/member/compaction/automatic_compaction.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "server/gate/gate.h"
#include "server/member/compaction_facts.h"
#include "sim_cluster.h"

namespace kvd::server {
namespace {

using sim::SimCluster;
using std::chrono::seconds;

std::shared_ptr<AutoCompactor> StartCompactor(SimCluster& cluster, size_t i, Gate& gate) {
  NodeWithFeatures& node = cluster.node(i);
  return StartAutomaticCompaction(gate, [&node] { return CompactionFacts(node, /*is_embedded=*/false); },
                                  node.executors().background,
                                  {cluster.fs(i), cluster.DiskOf(i).member_dir, node.executors().bulk});
}

// Some clients write a key before they compact, and that write is refused while there is no space. So members
// compact by themselves.
TEST(AutomaticCompaction, NoSpace_TheLeaderCompacts) {
  SimCluster::Options options{.members = 3, .seed = 20};
  options.node.settings.quota_backend_bytes = 2 << 20;
  SimCluster cluster(options);
  ASSERT_TRUE(cluster.WaitForLeader());
  std::vector<std::shared_ptr<AutoCompactor>> compactors;
  std::vector<std::unique_ptr<Gate>> gates;
  for (size_t i = 0; i < 3; ++i) {
    gates.push_back(std::make_unique<Gate>(cluster.node(i)));
    compactors.push_back(StartCompactor(cluster, i, *gates[i]));
  }
  const auto alarm = [&] { return cluster.node(0).alarms().IsRaised(AlarmType::kNoSpace); };
  for (int i = 0; i < 300 && !alarm(); ++i) {
    auto put = cluster.Put(0, "k", std::string(20'000, 'v'));
    ASSERT_TRUE(cluster.RunUntil([&] { return put->finished; }));
  }
  ASSERT_TRUE(cluster.RunUntil(alarm));
  auto refused = cluster.Put(0, "k", "v");
  ASSERT_TRUE(cluster.RunUntil([&] { return refused->finished; }));
  EXPECT_EQ(refused->outcome.error, Error::kNoSpace);
  const int64_t revision = refused->outcome.revision;
  cluster.RunFor(std::chrono::minutes(9));
  const size_t leader = *cluster.Leader();
  const size_t other = (leader + 1) % 3;
  EXPECT_LE(cluster.node(other).store().compact_revision(), 1) << "ten minutes of history stay";
  // The next leader has sampled the revisions too.
  compactors[leader]->Stop();
  cluster.RunFor(seconds(1));
  cluster.Kill(leader);
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.node(other).store().compact_revision() == revision; },
                               std::chrono::minutes(3)));
}

// The revisions that stay after 40 puts at an embedded member that keeps 5 itself.
int64_t KeptBeside(base::Nanos keep_time, int64_t keep_revisions) {
  SimCluster::Options options;
  options.node.keep_time = keep_time;
  options.node.keep_revisions = keep_revisions;
  SimCluster cluster(options);
  EXPECT_TRUE(cluster.WaitForLeader());
  cluster.RunFor(seconds(3));
  Gate gate(cluster.node(0), {.keep_revisions = 5, .compact_after_bytes = 1});
  std::string put;
  AppendBytesField(put, 1, "key");
  for (int i = 0; i < 40; ++i) {
    gate.Propose(gate.OwnIdentity(), RequestField::kPut, put, [](ApplyOutcome&&) {});
    cluster.RunFor(std::chrono::milliseconds(100));
  }
  const storage::Store& store = cluster.node(0).store();
  return store.current_revision() - std::max<int64_t>(store.compact_revision(), 1);
}

TEST(AutomaticCompaction, AfterManyBytes_KeepsTheRetentionOfOtherVoters) {
  EXPECT_EQ(KeptBeside(base::Nanos(0), 0), 6);
  EXPECT_EQ(KeptBeside(base::Nanos(0), 20), 21);
  EXPECT_EQ(KeptBeside(std::chrono::hours(1), 0), 40);
}

// The compact revision of a member that has been full for a quarter of an hour.
int64_t CompactedWhileFull(base::Nanos keep_time, int keys) {
  SimCluster::Options options{.members = 1, .seed = 21};
  options.node.settings.quota_backend_bytes = 2 << 20;
  options.node.keep_time = keep_time;
  SimCluster cluster(options);
  EXPECT_TRUE(cluster.WaitForLeader());
  Gate gate(cluster.node(0));
  const auto compactor = StartCompactor(cluster, 0, gate);
  for (int i = 0; i < 150; ++i) {
    auto put = cluster.Put(0, std::to_string(i % keys), std::string(20'000, 'v'));
    EXPECT_TRUE(cluster.RunUntil([&] { return put->finished; }));
  }
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.node(0).space().has_no_space(); }));
  cluster.RunFor(std::chrono::minutes(15));
  return cluster.node(0).store().compact_revision();
}

TEST(AutomaticCompaction, NoSpace_HistoryStaysIfItIsPromisedOrNotTheCause) {
  EXPECT_GT(CompactedWhileFull(base::Nanos(0), /*keys=*/1), 1);
  EXPECT_EQ(CompactedWhileFull(std::chrono::hours(1), /*keys=*/1), -1);
  EXPECT_EQ(CompactedWhileFull(base::Nanos(0), /*keys=*/150), -1);
}

// Only one member has run with the retention, and it does not lead.
TEST(AutomaticCompaction, NoSpace_TheRetentionThatAVoterRemembersApplies) {
  SimCluster::Options options{.members = 3, .seed = 23};
  options.node.settings.quota_backend_bytes = 2 << 20;
  SimCluster cluster(options);
  ASSERT_TRUE(cluster.WaitForLeader());
  const size_t leader = *cluster.Leader(), follower = (leader + 1) % 3;
  RevisionTimes saved(cluster.node(follower).executors().background.clock(), "");
  saved.Record(1, std::chrono::minutes(20), {.time = std::chrono::minutes(20)});
  ASSERT_TRUE(
      base::WriteFileAtomically(cluster.fs(follower),
                                base::JoinPath(cluster.DiskOf(follower).member_dir, RevisionTimes::kFileName),
                                saved.Encode())
          .ok());
  Gate leader_gate(cluster.node(leader)), follower_gate(cluster.node(follower));
  const std::vector compactors = {StartCompactor(cluster, leader, leader_gate),
                                  StartCompactor(cluster, follower, follower_gate)};
  for (int i = 0; i < 150; ++i) {
    auto put = cluster.Put(leader, "k", std::string(20'000, 'v'));
    ASSERT_TRUE(cluster.RunUntil([&] { return put->finished; }));
  }
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.node(leader).space().has_no_space(); }));
  cluster.RunFor(std::chrono::minutes(19));
  EXPECT_EQ(cluster.node(leader).store().compact_revision(), -1);
  cluster.RunFor(std::chrono::minutes(4));
  EXPECT_GT(cluster.node(leader).store().compact_revision(), 50);
}

// 32 MiB take 256 of these rewrites, and the limit refuses them earlier.
TEST(AutomaticCompaction, AFullLimit_CostsNoHistory) {
  SimCluster::Options options{.members = 1, .seed = 22};
  options.node.settings.quota_backend_bytes = 32 << 20;
  SimCluster cluster(options);
  EXPECT_TRUE(cluster.WaitForLeader());
  Gate gate(cluster.node(0));
  const auto compactor = StartCompactor(cluster, 0, gate);
  const auto put = [&](const std::string& key, const std::string& value) {
    auto call = cluster.Put(0, key, value);
    EXPECT_TRUE(cluster.RunUntil([&] { return call->finished; }));
  };
  put("/_kvd/limits//a/", R"({"max_bytes":1000000})");
  for (int i = 0; i < 220; ++i) put("/a/state", std::string(128 << 10, 'v'));
  cluster.RunFor(std::chrono::minutes(15));
  EXPECT_FALSE(cluster.node(0).space().has_no_space());
  EXPECT_EQ(cluster.node(0).store().compact_revision(), -1);
}

// The limit refuses writes long before the store is short of space.
TEST(AutomaticCompaction, AFullLimit_LosesWhatIsBeyondTheRetention_WithoutWaitingForTheNextRound) {
  SimCluster::Options options{.members = 1, .seed = 22};
  options.node.settings.quota_backend_bytes = 32 << 20;
  options.node.keep_time = std::chrono::minutes(10);
  SimCluster cluster(options);
  ASSERT_TRUE(cluster.WaitForLeader());
  Gate gate(cluster.node(0));
  const auto compactor = StartCompactor(cluster, 0, gate);
  const auto put = [&](const std::string& key, const std::string& value) {
    auto call = cluster.Put(0, key, value);
    EXPECT_TRUE(cluster.RunUntil([&] { return call->finished; }));
  };
  put("/_kvd/limits//a/", R"({"max_bytes":1000000})");
  // The rounds come after about 10, 20 and 30 minutes.
  cluster.RunFor(std::chrono::minutes(13));
  for (int i = 0; i < 198; ++i) put("/a/state", std::string(128 << 10, 'v'));
  ASSERT_FALSE(gate.IsShortOfSpace());
  cluster.RunFor(std::chrono::minutes(9));
  EXPECT_LE(cluster.node(0).store().compact_revision(), 2);
  cluster.RunFor(std::chrono::minutes(4));
  EXPECT_GT(cluster.node(0).store().compact_revision(), 190);
}

}  // namespace
}  // namespace kvd::server
