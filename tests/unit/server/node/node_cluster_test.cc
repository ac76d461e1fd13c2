// Clusters of whole members under a seeded schedule.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <string>

#include "etcdserverpb/rpc.pb.h"
#include "server/node/service_state.h"
#include "sim_cluster.h"

namespace kvd::server {
namespace {

using sim::SimCluster;

using std::chrono::milliseconds;
using std::chrono::seconds;

class KeepingSink final : public WatchSink {
 public:
  void Send(ResponseBatch batch) override {
    batch.ForEach([this](std::string_view bytes) {
      ASSERT_TRUE(responses.emplace_back().ParseFromArray(bytes.data(), static_cast<int>(bytes.size())));
    });
  }
  size_t queued_bytes() override { return 0; }
  void Finish(absl::StatusCode, std::string_view) override {}

  std::vector<etcdserverpb::WatchResponse> responses;
};

TEST(NodeCluster, SingleMember_ElectsItself_AndServes) {
  SimCluster cluster({.members = 1, .seed = 7});
  ASSERT_TRUE(cluster.WaitForLeader());
  auto put = cluster.Put(0, "a", "1");
  ASSERT_TRUE(cluster.RunUntil([&] { return put->finished; }));
  EXPECT_EQ(put->outcome.error, Error::kOk);
  EXPECT_EQ(put->outcome.revision, 2);
  auto get = cluster.Get(0, "a");
  ASSERT_TRUE(cluster.RunUntil([&] { return get->finished; }));
  EXPECT_EQ(get->value, "1");
}

// A member that is alone wins an election by its own vote. It therefore does not wait for the election timeout.
TEST(NodeCluster, SingleMember_LeadsANewClusterWithinATick) {
  SimCluster cluster({.members = 1, .seed = 8});
  cluster.RunFor(milliseconds(50));
  EXPECT_TRUE(cluster.Leader().has_value());
}

struct Failovers {
  uint64_t terms = 0;   // that were begun
  base::Nanos time{0};  // without a leader
};

// The sums over 20 clusters that lose their leader. `refused`: its machine stays up and refuses connections.
Failovers LoseLeaders(size_t members, base::Nanos max_delay, bool refused) {
  Failovers sum;
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    SimCluster cluster(
        {.members = members, .seed = seed, .min_delay = max_delay / 2, .max_delay = max_delay});
    EXPECT_TRUE(cluster.RunUntil([&] { return cluster.MembersInStep().has_value(); }));
    cluster.RunFor(seconds(2));
    const auto term = [&] { return cluster.node(cluster.Leader().value()).replica().driver().state().term; };
    const raft::Term before = term();
    const base::Nanos start = cluster.scheduler().clock().Monotonic();
    const size_t leader = cluster.Leader().value();
    refused ? cluster.Kill(leader) : cluster.Crash(leader);
    EXPECT_TRUE(cluster.WaitForLeader());
    sum.time += cluster.scheduler().clock().Monotonic() - start;
    sum.terms += term() - before;
  }
  return sum;
}

TEST(NodeCluster, LeaderRefusesConnections_ElectionIsEarlierAndNeedsNoMoreTerms) {
  for (const size_t members : {3, 5}) {
    for (const int delay_ms : {2, 150}) {
      SCOPED_TRACE(std::to_string(members) + " members, " + std::to_string(delay_ms) + " ms");
      const Failovers early = LoseLeaders(members, milliseconds(delay_ms), true);
      const Failovers timed_out = LoseLeaders(members, milliseconds(delay_ms), false);
      EXPECT_LE(early.terms, timed_out.terms);
      EXPECT_LT(early.time.count(), timed_out.time.count() / (delay_ms == 2 ? 10 : 1));
    }
  }
}

TEST(NodeCluster, ThreeMembers_AnswerOnLeaderAndFollowers) {
  SimCluster cluster({.members = 3, .seed = 11});
  ASSERT_TRUE(cluster.WaitForLeader());
  for (size_t i = 0; i < 3; ++i) {
    auto put = cluster.Put(i, "k" + std::to_string(i), "v");
    ASSERT_TRUE(cluster.RunUntil([&] { return put->finished; }));
    ASSERT_EQ(put->outcome.error, Error::kOk);
    EXPECT_EQ(put->outcome.revision, static_cast<int64_t>(2 + i));
    for (size_t k = 0; k < 3; ++k) {
      auto get = cluster.Get(k, "k" + std::to_string(i));
      ASSERT_TRUE(cluster.RunUntil([&] { return get->finished; }));
      EXPECT_TRUE(get->found) << "a write that was answered is read on every member";
    }
  }
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.Converged(); }));
  // Every member has published its name, and the cluster has a version.
  ASSERT_TRUE(cluster.RunUntil([&] {
    auto view = cluster.node(0).cluster().View();
    return view->version && std::all_of(view->members.begin(), view->members.end(),
                                        [](const auto& m) { return m.second.IsStarted(); });
  }));
  EXPECT_TRUE(cluster.node(0).own_membership().ready());
}

TEST(NodeCluster, Followers_ApplyAPutAsSoonAsItsCommitIndexArrives) {
  constexpr base::Nanos kMaxDelay = std::chrono::microseconds(100);
  // Messages that overtake one another would cost a further round trip.
  SimCluster cluster({.members = 3, .seed = 12, .min_delay = kMaxDelay, .max_delay = kMaxDelay});
  ASSERT_TRUE(cluster.WaitForLeader());
  ASSERT_TRUE(
      cluster.RunUntil([&] { return cluster.Converged() && cluster.node(0).own_membership().ready(); }));
  cluster.RunFor(seconds(2));
  const size_t leader = *cluster.Leader();
  for (int i = 0; i < 20; ++i) {
    auto put = cluster.Put(leader, "k", std::to_string(i));
    ASSERT_TRUE(cluster.RunUntil([&] { return put->finished; }));
    EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Converged(); }, 5 * kMaxDelay));
  }
}

// After one member has confirmed a compaction, every member refuses watches from before it.
TEST(NodeCluster, WatchFromACompactedRevision_IsRefusedAtEveryMember) {
  SimCluster cluster({.members = 3, .seed = 17});
  ASSERT_TRUE(cluster.WaitForLeader());
  ASSERT_TRUE(
      cluster.RunUntil([&] { return cluster.Converged() && cluster.node(0).own_membership().ready(); }));
  for (int i = 0; i < 30; ++i) {
    const size_t asked = static_cast<size_t>(i) % 3;
    int64_t revision = 0;
    for (int k = 0; k < 2; ++k) {
      auto put = cluster.Put(asked, "k", "v");
      ASSERT_TRUE(cluster.RunUntil([&] { return put->finished; }));
      revision = put->outcome.revision;
    }
    // A member without these puts would take the revision for a future one, as etcd does.
    ASSERT_TRUE(cluster.RunUntil([&] { return cluster.Converged(); }));
    etcdserverpb::CompactionRequest compaction;
    compaction.set_revision(revision);
    std::optional<Error> compacted;
    cluster.node(asked).replica().Propose(
        RequestView::FromClient(RequestField::kCompaction, compaction.SerializeAsString()), Caller{},
        [&](ApplyOutcome&& outcome) { compacted = outcome.error; });
    ASSERT_TRUE(cluster.RunUntil([&] { return compacted.has_value(); }));
    ASSERT_EQ(*compacted, Error::kOk);
    for (size_t other = 0; other < 3; ++other) {
      auto sink = std::make_shared<KeepingSink>();
      auto stream = cluster.node(other).watch_hub().Open(sink);
      etcdserverpb::WatchRequest watch;
      watch.mutable_create_request()->set_key("k");
      watch.mutable_create_request()->set_start_revision(revision - 1);
      stream->OnRequest(watch.SerializeAsString());
      ASSERT_TRUE(cluster.RunUntil([&] { return sink->responses.size() == 2; }));
      EXPECT_TRUE(sink->responses[0].created());
      EXPECT_EQ(sink->responses[1].compact_revision(), revision) << "member " << other;
    }
  }
}

// Without a leader a member cannot find out what is committed. It serves the history that it has.
TEST(NodeCluster, WatchFromThePast_WorksWithoutALeader) {
  SimCluster cluster({.members = 3, .seed = 18});
  ASSERT_TRUE(cluster.WaitForLeader());
  auto put = cluster.Put(0, "k", "v");
  ASSERT_TRUE(cluster.RunUntil([&] { return put->finished && cluster.Converged(); }));
  cluster.Kill(1);
  cluster.Kill(2);
  cluster.RunFor(seconds(5));
  auto sink = std::make_shared<KeepingSink>();
  auto stream = cluster.node(0).watch_hub().Open(sink);
  etcdserverpb::WatchRequest watch;
  watch.mutable_create_request()->set_key("k");
  watch.mutable_create_request()->set_start_revision(1);
  stream->OnRequest(watch.SerializeAsString());
  EXPECT_TRUE(cluster.RunUntil([&] { return sink->responses.size() == 2; }, milliseconds(500)));
}

TEST(NodeCluster, WithoutQuota_OnlyTheDiskLimitsTheDatabase) {
  SimCluster cluster({.members = 1, .seed = 21});
  ASSERT_TRUE(cluster.WaitForLeader());
  cluster.RunFor(seconds(1));
  EXPECT_FALSE(cluster.node(0).space().WouldExceed(uint64_t{3} << 30));
  EXPECT_GT(cluster.node(0).space().max_db_size(), uint64_t{2} << 30);
}

TEST(NodeCluster, LeaderKilled_OthersElectANewOne) {
  SimCluster cluster({.members = 3, .seed = 13});
  ASSERT_TRUE(cluster.WaitForLeader());
  size_t old = *cluster.Leader();
  cluster.Kill(old);
  ASSERT_TRUE(cluster.WaitForLeader());
  size_t other = (old + 1) % 3;
  auto put = cluster.Put(other, "after", "x");
  ASSERT_TRUE(cluster.RunUntil([&] { return put->finished; }));
  EXPECT_EQ(put->outcome.error, Error::kOk);
  cluster.Restart(old);
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.Converged(); }));
  std::string record;
  EXPECT_TRUE(cluster.node(old).store().GetAt("after", 0, &record));
}

TEST(NodeCluster, NoQuorum_RequestsFail_AndTheLeaderStepsDown) {
  SimCluster cluster({.members = 3, .seed = 17});
  ASSERT_TRUE(cluster.WaitForLeader());
  size_t leader = *cluster.Leader();
  cluster.Isolate(leader, true);
  auto put = cluster.Put(leader, "lost", "x");
  auto get = cluster.Get(leader, "lost");
  ASSERT_TRUE(cluster.RunUntil([&] { return put->finished && get->finished; }));
  EXPECT_NE(put->outcome.error, Error::kOk);
  EXPECT_NE(get->error, Error::kOk);
  EXPECT_EQ(ErrorCode(put->outcome.error), 14) << "UNAVAILABLE";
  EXPECT_FALSE(cluster.node(leader).replica().is_leader()) << "it stepped down without a quorum";
}

TEST(NodeCluster, Lease_ExpiresWithItsKeys_OnEveryMember) {
  SimCluster cluster({.members = 3, .seed = 19});
  ASSERT_TRUE(cluster.WaitForLeader());
  std::string grant;
  AppendInt64Field(grant, 1, 5);
  AppendInt64Field(grant, 2, 77);
  auto granted = cluster.Propose(0, RequestField::kLeaseGrant, grant);
  ASSERT_TRUE(cluster.RunUntil([&] { return granted->finished; }));
  ASSERT_EQ(granted->outcome.error, Error::kOk);
  auto put = cluster.Put(1, "leased", "x", 77);
  ASSERT_TRUE(cluster.RunUntil([&] { return put->finished; }));
  ASSERT_EQ(put->outcome.error, Error::kOk);
  cluster.RunFor(seconds(3));
  std::string record;
  EXPECT_TRUE(cluster.node(0).store().GetAt("leased", 0, &record)) << "it has not expired yet";
  // A renewal through a follower keeps it.
  size_t follower = (*cluster.Leader() + 1) % 3;
  int64_t ttl = 0;
  cluster.node(follower).leases().Renew({77}, [&](Error, const std::vector<int64_t>& t) { ttl = t.at(0); });
  ASSERT_TRUE(cluster.RunUntil([&] { return ttl == 5; }));
  cluster.RunFor(seconds(4));
  EXPECT_TRUE(cluster.node(0).store().GetAt("leased", 0, &record));
  ASSERT_TRUE(cluster.RunUntil([&] { return !cluster.node(0).store().GetAt("leased", 0, &record); }));
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.Converged(); }));
  for (size_t i = 0; i < 3; ++i) EXPECT_FALSE(cluster.node(i).lessor().Exists(77));
}

// A renewal clears the checkpoint of a lease with a log entry. A new leader may not have applied that entry
// when it is elected, but the lease must get its full time.
TEST(NodeCluster, RenewalOfACheckpointedLease_OutlivesItsLeader) {
  SimCluster::Options options{.members = 3, .seed = 59};
  options.node.lease_checkpoints = true;
  options.node.limits.lease_checkpoint_interval = milliseconds(500);
  SimCluster cluster(options);
  ASSERT_TRUE(cluster.WaitForLeader());
  std::string grant;
  AppendInt64Field(grant, 1, 20);
  AppendInt64Field(grant, 2, 77);
  auto granted = cluster.Propose(0, RequestField::kLeaseGrant, grant);
  ASSERT_TRUE(cluster.RunUntil([&] { return granted->finished; }));
  cluster.RunFor(seconds(16));  // 4 seconds are left, and recorded
  const size_t old = *cluster.Leader();
  int64_t ttl = 0;
  cluster.node(old).leases().Renew({77}, [&](Error, const std::vector<int64_t>& t) { ttl = t.at(0); });
  ASSERT_TRUE(cluster.RunUntil([&] { return ttl == 20; }));
  cluster.Isolate(old, true);
  cluster.RunFor(seconds(16));
  EXPECT_TRUE(cluster.node((old + 1) % 3).lessor().Exists(77));
  ASSERT_TRUE(cluster.RunUntil([&] { return !cluster.node((old + 1) % 3).lessor().Exists(77); }));
}

bool WaitUntilAllServe(SimCluster& cluster) {
  return cluster.RunUntil([&] {
    for (size_t i = 0; i < cluster.size(); ++i) {
      if (!cluster.node(i).own_membership().ready()) return false;
    }
    return cluster.Leader().has_value();
  });
}

TEST(NodeCluster, LeadershipMoves) {
  SimCluster cluster({.members = 3, .seed = 23});
  ASSERT_TRUE(WaitUntilAllServe(cluster));
  size_t from = *cluster.Leader();
  size_t to = (from + 1) % 3;
  std::optional<Error> result;
  cluster.node(from).replica().MoveLeader(cluster.node(to).member_id(), [&](Error error) { result = error; });
  ASSERT_TRUE(cluster.RunUntil([&] { return result.has_value(); }));
  EXPECT_EQ(*result, Error::kOk);
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.node(to).replica().is_leader(); }));
  result.reset();
  cluster.node(from).replica().MoveLeader(cluster.node(to).member_id(), [&](Error error) { result = error; });
  EXPECT_EQ(result, Error::kNotLeader);
}

// A member that needs entries which the others have cut from their logs gets a snapshot, and later entries
// from the log.
TEST(NodeCluster, MemberFarBehind_CatchesUpBySnapshot) {
  SimCluster cluster({.members = 3, .seed = 29});
  ASSERT_TRUE(cluster.WaitForLeader());
  size_t away = (*cluster.Leader() + 1) % 3;
  cluster.Isolate(away, true);
  size_t leader = *cluster.Leader();
  for (int i = 0; i < 3000; ++i) {
    auto put = cluster.Put(leader, "k" + std::to_string(i % 100), std::to_string(i));
    ASSERT_TRUE(cluster.RunUntil([&] { return put->finished; }));
    ASSERT_EQ(put->outcome.error, Error::kOk);
  }
  cluster.Isolate(away, false);
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.Converged(); }, seconds(60)));
  auto put = cluster.Put(away, "after", "snapshot");
  ASSERT_TRUE(cluster.RunUntil([&] { return put->finished; }));
  EXPECT_EQ(put->outcome.error, Error::kOk);
  // The installed snapshot survives a crash.
  cluster.Crash(away);
  cluster.Restart(away);
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.Converged(); }, seconds(60)));
}

// A member of etcd becomes ready after a snapshot only when it has applied an entry.
TEST(NodeCluster, AnEntryFollowsASnapshot_InAnIdleCluster) {
  SimCluster cluster({.members = 3, .seed = 31});
  ASSERT_TRUE(cluster.WaitForLeader());
  cluster.RunFor(seconds(2));  // until all members have published their names
  const size_t away = (*cluster.Leader() + 1) % 3;
  cluster.Isolate(away, true);
  const size_t leader = *cluster.Leader();
  for (int i = 0; i < 3000; ++i) {
    auto put = cluster.Put(leader, "k", std::to_string(i));
    ASSERT_TRUE(cluster.RunUntil([&] { return put->finished; }));
  }
  const raft::Index last = cluster.node(leader).replica().driver().state().commit;
  cluster.Isolate(away, false);
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.node(away).replica().applier().applied_index() > last; },
                               seconds(60)));
}

// An entry for each snapshot would give the other lagging members more to catch up with.
TEST(NodeCluster, NoEntryIsAddedToASnapshot_IfAWriteFollowsIt) {
  SimCluster cluster({.members = 3, .seed = 31});
  ASSERT_TRUE(WaitUntilAllServe(cluster));
  const size_t leader = *cluster.Leader();
  const size_t away = (leader + 1) % 3;
  cluster.Isolate(away, true);
  for (int i = 0; i < 3000; ++i) {
    auto put = cluster.Put(leader, "k", std::to_string(i));
    ASSERT_TRUE(cluster.RunUntil([&] { return put->finished; }));
  }
  cluster.SetSnapshotTime(seconds(4));
  cluster.Isolate(away, false);
  cluster.RunFor(seconds(2));
  auto put = cluster.Put(leader, "k", "during the transfer");
  ASSERT_TRUE(cluster.RunUntil([&] { return put->finished; }));
  const raft::Index last = cluster.node(leader).replica().driver().state().commit;
  cluster.RunFor(seconds(5));
  ASSERT_EQ(cluster.snapshots_received(away), 1);
  EXPECT_EQ(cluster.node(away).replica().applier().applied_index(), last);
}

TEST(NodeCluster, FilesOfAnInterruptedTransfer_StayForTenMinutesAfterTheLastAttempt) {
  SimCluster cluster({.members = 1, .seed = 34});
  ASSERT_TRUE(cluster.WaitForLeader());
  const std::string directory = "/data/member/rocksdb/incoming";
  const std::string file = directory + "/000001.sst";
  ASSERT_TRUE(cluster.fs(0).CreateDirs(directory).ok());
  ASSERT_TRUE(base::WriteFileAtomically(cluster.fs(0), file, "a part").ok());
  cluster.RunFor(seconds(300));
  cluster.node(0).snapshots().ServeFiles([](const PeerAnswer&) {});
  cluster.RunFor(seconds(590));
  EXPECT_TRUE(*cluster.fs(0).Exists(file));
  cluster.RunFor(seconds(20));
  EXPECT_FALSE(*cluster.fs(0).Exists(file));
}

// The image is made after the core has asked for it. The receiver would report the message as malformed.
TEST(NodeCluster, FormerLeader_SendsNoSnapshotWithEntriesOfALaterTerm) {
  SimCluster cluster({.members = 3, .seed = 33});
  ASSERT_TRUE(WaitUntilAllServe(cluster));
  const size_t former = *cluster.Leader();
  const raft::Term term = cluster.node(former).replica().driver().state().term;
  const auto make = [&] {
    std::optional<absl::Status> result;
    cluster.node(former).snapshots().Make(
        {.type = raft::MessageType::kSnap,
         .to = cluster.id((former + 2) % 3),
         .term = term,
         .snapshot = std::make_shared<raft::Snapshot>()},
        [&](const absl::StatusOr<SnapshotTransfer::Outgoing>& made) { result = made.status(); });
    EXPECT_TRUE(cluster.RunUntil([&] { return result.has_value(); }));
    return result.value().code();
  };
  EXPECT_EQ(make(), absl::StatusCode::kOk);
  cluster.node(former).replica().MoveLeader(cluster.id((former + 1) % 3), [](Error) {});
  cluster.RunFor(seconds(2));
  EXPECT_EQ(make(), absl::StatusCode::kAborted);
}

// A member is slow to apply a change of the membership. Meanwhile it gets a snapshot in which the change is
// undone.
TEST(NodeCluster, ChangeFromBeforeASnapshot_DoesNotChangeItsMembership) {
  SimCluster cluster({.members = 3, .spare = 1, .seed = 37});
  ASSERT_TRUE(cluster.WaitForLeader());
  cluster.RunFor(seconds(6));
  const size_t leader = *cluster.Leader();
  const size_t slow = (leader + 1) % 3;
  const Member learner = cluster.Joining(3, true);
  std::optional<Error> result;
  const auto done = [&](Error error, const std::vector<Member>&) { result = error; };

  cluster.SetApplyLatency(slow, {.stall_chance = 1, .max_stall = seconds(600)});
  cluster.node(leader).members().Add(learner, done);
  ASSERT_TRUE(cluster.RunUntil([&] { return result.has_value(); }));
  ASSERT_EQ(*result, Error::kOk);
  const raft::Index added = cluster.node(leader).replica().applier().conf_changed_at();
  cluster.RunFor(seconds(1));
  cluster.Isolate(slow, true);
  result.reset();
  cluster.node(leader).members().Remove(learner.id, done);
  ASSERT_TRUE(cluster.RunUntil([&] { return result.has_value(); }));
  ASSERT_EQ(*result, Error::kOk);
  for (int i = 0; i < 1000; ++i) {
    auto put = cluster.Put(leader, "k" + std::to_string(i % 100), std::to_string(i));
    ASSERT_TRUE(cluster.RunUntil([&] { return put->finished; }));
  }
  cluster.Isolate(slow, false);
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.snapshots_received(slow) > 0; }));
  cluster.RunFor(seconds(1));
  ASSERT_LT(cluster.node(slow).replica().applier().applied_index(), added);

  cluster.SetApplyLatency(slow, {});
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.Converged(); }, seconds(1200)));
  std::vector<raft::ConfState> memberships;
  for (size_t i : {leader, slow}) {
    cluster.node(i).replica().driver().GetStatus(
        [&](const raft::Status& status) { memberships.push_back(status.conf_state); });
  }
  ASSERT_TRUE(cluster.RunUntil([&] { return memberships.size() == 2; }));
  EXPECT_EQ(memberships[0], memberships[1]);
  EXPECT_EQ(cluster.node(leader).store().conf_state(), cluster.node(slow).store().conf_state());
}

// The member publishes itself before it gets the snapshot, which may contain that.
TEST(NodeCluster, MemberThatJoinsBySnapshot_ServesSoon) {
  SimCluster cluster({.members = 3, .spare = 1, .seed = 31});
  ASSERT_TRUE(cluster.WaitForLeader());
  cluster.RunFor(seconds(6));
  const size_t leader = *cluster.Leader();
  for (int i = 0; i < 3000; ++i) {
    auto put = cluster.Put(leader, "k" + std::to_string(i % 100), std::to_string(i));
    ASSERT_TRUE(cluster.RunUntil([&] { return put->finished; }));
  }
  std::optional<Error> added;
  cluster.node(leader).members().Add(cluster.Joining(3, true),
                                     [&](Error error, const std::vector<Member>&) { added = error; });
  ASSERT_TRUE(cluster.RunUntil([&] { return added.has_value(); }));
  ASSERT_EQ(*added, Error::kOk);
  ASSERT_TRUE(cluster.BootJoined(3, cluster.node(leader).cluster().View()->Members()).ok());
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.node(3).own_membership().ready(); }, seconds(5)));
}

// A member refuses a snapshot that was damaged on its way, and keeps running. The leader sends another one.
TEST(NodeCluster, DamagedSnapshots_AreRefused_AndSentAgain) {
  SimCluster cluster({.members = 3, .seed = 37});
  ASSERT_TRUE(cluster.WaitForLeader());
  size_t away = (*cluster.Leader() + 1) % 3;
  const uint64_t life = cluster.life(away);
  cluster.Isolate(away, true);
  size_t leader = *cluster.Leader();
  for (int i = 0; i < 3000; ++i) {
    auto put = cluster.Put(leader, "k" + std::to_string(i % 100), std::to_string(i));
    ASSERT_TRUE(cluster.RunUntil([&] { return put->finished; }));
  }
  cluster.DamageSnapshots(6);
  cluster.Isolate(away, false);
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.Converged(); }, seconds(60)));
  EXPECT_EQ(cluster.life(away), life);
  // The received files and the old database are removed.
  cluster.RunFor(seconds(1));
  EXPECT_THAT(*cluster.fs(away).List("/data/member/snap"), ::testing::IsEmpty());
  EXPECT_THAT(
      *cluster.fs(away).List("/data/member/rocksdb"),
      ::testing::ElementsAre(*base::ReadFile(cluster.fs(away), "/data/member/rocksdb/ACTIVE"), "ACTIVE"));
}

// A received snapshot takes effect only once the log has recorded it. So after a crash the log of a member
// reaches at least as far as its state machine.
TEST(NodeCluster, KilledBetweenSnapshotAndLog_StartsAgain) {
  SimCluster cluster({.members = 3, .seed = 31});
  ASSERT_TRUE(cluster.WaitForLeader());
  size_t away = (*cluster.Leader() + 1) % 3;
  cluster.Isolate(away, true);
  size_t leader = *cluster.Leader();
  for (int i = 0; i < 3000; ++i) {
    auto put = cluster.Put(leader, "k" + std::to_string(i % 100), std::to_string(i));
    ASSERT_TRUE(cluster.RunUntil([&] { return put->finished; }));
  }
  cluster.SetLogLatency(away, {.max = seconds(20), .stall_chance = 0, .max_stall = {}});
  cluster.Isolate(away, false);
  cluster.RunFor(seconds(5));
  cluster.Kill(away);
  cluster.SetLogLatency(away, {});
  ASSERT_TRUE(cluster.TryRestart(away).ok());
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.Converged(); }, seconds(60)));
}

// A leader whose disk hangs hands over to a member with a working disk. Requests of that time are answered.
TEST(NodeCluster, LeaderWithAStalledDisk_HandsOver) {
  SimCluster cluster({.members = 3, .seed = 37});
  ASSERT_TRUE(cluster.WaitForLeader());
  size_t old = *cluster.Leader();
  EXPECT_FALSE(cluster.node(old).replica().log_writer().waiting_for() > seconds(1));
  cluster.SetLogLatency(old, {.max = seconds(600), .stall_chance = 0, .max_stall = {}});
  auto put = cluster.Put((old + 1) % 3, "a", "1");
  ASSERT_TRUE(cluster.RunUntil(
      [&] { return cluster.node(old).replica().log_writer().waiting_for() > seconds(1); }, seconds(10)));
  ASSERT_TRUE(cluster.RunUntil([&] { return !cluster.node(old).replica().is_leader(); }, seconds(10)));
  ASSERT_TRUE(cluster.WaitForLeader());
  EXPECT_NE(*cluster.Leader(), old);
  ASSERT_TRUE(cluster.RunUntil([&] { return put->finished; }));
  EXPECT_EQ(put->outcome.error, Error::kOk);
  auto again = cluster.Put((old + 1) % 3, "b", "2");
  ASSERT_TRUE(cluster.RunUntil([&] { return again->finished; }));
  EXPECT_EQ(again->outcome.error, Error::kOk);
  cluster.RunFor(seconds(20));
  EXPECT_FALSE(cluster.node(old).replica().is_leader())
      << "it must not take over again while its disk stalls";
}

// A client with one endpoint outlasts a short stall. The delays cover one interval of the voters' reports.
TEST(NodeCluster, FollowerWithAStalledDisk_LeavesServiceAfterFourToFiveSeconds) {
  using std::chrono::milliseconds;
  for (int delay = 0; delay < 1000; delay += 100) {
    SCOPED_TRACE(delay);
    SimCluster cluster({.members = 3, .seed = 43});
    ASSERT_TRUE(WaitUntilAllServe(cluster));
    cluster.RunFor(milliseconds(5000 + delay));
    const size_t leader = *cluster.Leader();
    const size_t follower = (leader + 1) % 3;
    cluster.SetLogLatency(follower, {.max = seconds(60'000), .stall_chance = 0, .max_stall = {}});
    const auto write_for = [&](int tenths) {
      for (int i = 0; i < tenths; ++i) {
        cluster.Put(leader, "key", "value");
        cluster.RunFor(milliseconds(100));
      }
    };
    write_for(39);
    EXPECT_EQ(cluster.node(follower).service().phase(), ServicePhase::kServing);
    write_for(11);
    EXPECT_EQ(cluster.node(follower).service().phase(), ServicePhase::kOutOfService);
  }
}

// If the disks of all members hang, a new leader would not help, and the old one can still serve reads.
TEST(NodeCluster, AllDisksStalled_TheLeaderStays) {
  SimCluster cluster({.members = 3, .seed = 41});
  ASSERT_TRUE(cluster.WaitForLeader());
  size_t leader = *cluster.Leader();
  for (size_t i = 0; i < 3; ++i) {
    cluster.SetLogLatency(i, {.max = seconds(6000), .stall_chance = 0, .max_stall = {}});
  }
  auto put = cluster.Put(leader, "a", "1");
  cluster.RunFor(seconds(5));
  EXPECT_TRUE(cluster.node(leader).replica().log_writer().waiting_for() > seconds(1));
  EXPECT_TRUE(cluster.node(leader).replica().is_leader());
  auto get = cluster.Get(leader, "a");
  ASSERT_TRUE(cluster.RunUntil([&] { return get->finished; }, seconds(5)));
  EXPECT_EQ(get->error, Error::kOk);
}

// A cluster whose log segments are small: on a full disk the log has room for only a few more entries.
SimCluster::Options SmallSegments(uint64_t seed) {
  SimCluster::Options options;
  options.seed = seed;
  options.wal_segment_bytes = 20'000;
  return options;
}

TEST(NodeCluster, LeaderWithAFullDisk_HandsOver) {
  SimCluster cluster(SmallSegments(59));
  ASSERT_TRUE(WaitUntilAllServe(cluster));
  const size_t old = *cluster.Leader();
  cluster.SetDiskRoom(old, 0);
  const std::string value(1000, 'v');
  for (int i = 0; i < 100; ++i) {
    auto put = cluster.Put((old + 1) % 3, "k" + std::to_string(i), value);
    ASSERT_TRUE(cluster.RunUntil([&] { return put->finished; }, seconds(10))) << i;
    EXPECT_EQ(put->outcome.error, Error::kOk) << i;
    cluster.RunFor(milliseconds(50));
  }
  ASSERT_TRUE(cluster.RunUntil([&] { return !cluster.node(old).replica().is_leader(); }, seconds(10)));
  EXPECT_TRUE(cluster.node(old).replica().log_writer().is_full());
  for (int i = 0; i < 200; ++i) {
    cluster.RunFor(milliseconds(100));
    ASSERT_FALSE(cluster.node(old).replica().is_leader())
        << "it must not take over again while its disk is full";
  }
  cluster.SetDiskRoom(old, std::nullopt);
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Converged(); }));
}

// If no member can write, another leader would not help. The disks fill up at different entries, so that some
// members have more than the leader.
TEST(NodeCluster, AllDisksFull_TheLeadershipDoesNotGoRound) {
  for (uint64_t seed = 61; seed < 65; ++seed) {
    SimCluster cluster(SmallSegments(seed));
    ASSERT_TRUE(WaitUntilAllServe(cluster));
    const size_t first = *cluster.Leader();
    for (size_t i = 0; i < 3; ++i) cluster.SetDiskRoom(i, 300 * ((i + 3 - first) % 3));
    std::vector<std::shared_ptr<SimCluster::Result>> puts;
    const std::string value(500, 'v');
    for (int i = 0; i < 150; ++i) {
      puts.push_back(cluster.Put(first, "k" + std::to_string(i), value));
      cluster.RunFor(milliseconds(10));
    }
    cluster.RunFor(seconds(10));
    ASSERT_FALSE(puts.back()->finished && puts.back()->outcome.error == Error::kOk)
        << "the disks must be full";
    ASSERT_TRUE(cluster.WaitForLeader()) << cluster.Describe();
    const raft::Term term = cluster.node(*cluster.Leader()).replica().driver().term();
    cluster.RunFor(seconds(60));
    ASSERT_TRUE(cluster.Leader().has_value()) << seed << cluster.Describe();
    EXPECT_EQ(cluster.node(*cluster.Leader()).replica().driver().term(), term) << seed << cluster.Describe();
    for (size_t i = 0; i < 3; ++i) cluster.SetDiskRoom(i, std::nullopt);
    auto put = cluster.Put(first, "a", "1");
    ASSERT_TRUE(cluster.RunUntil([&] { return put->finished && cluster.Converged(); })) << seed;
    EXPECT_EQ(put->outcome.error, Error::kOk);
  }
}

// The log on disk is cut after so many bytes, however few entries they are.
TEST(NodeCluster, LargeEntries_AreCutFromTheLog) {
  SimCluster::Options options;
  options.members = 1;
  options.seed = 67;
  options.wal_segment_bytes = 1 << 20;
  options.flush_every_batches = 5;
  options.node.settings.snapshot_count = 10'000;
  SimCluster cluster(options);
  ASSERT_TRUE(cluster.WaitForLeader());
  const std::string value(1 << 20, 'v');
  for (int i = 0; i < 100; ++i) {
    auto put = cluster.Put(0, "k", value);
    ASSERT_TRUE(cluster.RunUntil([&] { return put->finished; }));
  }
  cluster.RunFor(seconds(1));
  EXPECT_LT(cluster.fs(0).List("/data/member/wal")->size(), 60u);
}

// Concurrent changes of the membership are made one after the other.
TEST(NodeCluster, ChangesOfTheMembership_WaitForOneAnother) {
  SimCluster cluster({.members = 3, .spare = 2, .seed = 43});
  ASSERT_TRUE(cluster.WaitForLeader());
  cluster.RunFor(seconds(6));
  size_t leader = *cluster.Leader();
  std::vector<Error> results;
  auto done = [&](Error error, const std::vector<Member>&) { results.push_back(error); };
  Member learner = cluster.Joining(3, true);
  cluster.node(leader).members().Add(learner, done);
  cluster.node(leader).members().Remove(learner.id, done);
  cluster.node(leader).members().Remove(12345, done);
  ASSERT_TRUE(cluster.RunUntil([&] { return results.size() == 3; }));
  EXPECT_THAT(results, ::testing::UnorderedElementsAre(Error::kOk, Error::kOk, Error::kMemberNotFound));
  EXPECT_EQ(cluster.node(leader).cluster().View()->members.size(), 3u);
}

TEST(NodeCluster, Promotion_OfALearnerThatIsBehind_IsRefused) {
  SimCluster cluster({.members = 3, .spare = 1, .seed = 47});
  ASSERT_TRUE(cluster.WaitForLeader());
  cluster.RunFor(seconds(6));
  std::optional<Error> added;
  Member learner = cluster.Joining(3, true);
  cluster.node(0).members().Add(learner, [&](Error error, const std::vector<Member>&) { added = error; });
  ASSERT_TRUE(cluster.RunUntil([&] { return added.has_value(); }));
  ASSERT_EQ(*added, Error::kOk);
  for (size_t on : {*cluster.Leader(), (*cluster.Leader() + 1) % 3}) {
    std::optional<Error> result;
    cluster.node(on).members().Promote(learner.id,
                                       [&](Error error, const std::vector<Member>&) { result = error; });
    ASSERT_TRUE(cluster.RunUntil([&] { return result.has_value(); }));
    EXPECT_EQ(*result, Error::kLearnerNotReady);
  }
}

// A leader hands over before it is removed, so that the cluster is never without a leader.
TEST(NodeCluster, RemovedLeader_HandsOverFirst) {
  for (bool through_leader : {true, false}) {
    SimCluster cluster({.members = 3, .seed = 53});
    ASSERT_TRUE(cluster.WaitForLeader());
    cluster.RunFor(seconds(6));
    size_t old = *cluster.Leader();
    size_t other = (old + 1) % 3;
    std::optional<Error> removed;
    bool led_when_removed = false;
    cluster.node(through_leader ? old : other)
        .members()
        .Remove(cluster.id(old), [&](Error error, const std::vector<Member>&) { removed = error; });
    ASSERT_TRUE(cluster.RunUntil([&] {
      if (!cluster.node(other).cluster().View()->removed.contains(cluster.id(old))) return false;
      led_when_removed = cluster.alive(old) && cluster.node(old).replica().is_leader();
      return true;
    }));
    EXPECT_FALSE(led_when_removed);
    ASSERT_TRUE(cluster.RunUntil([&] { return removed.has_value(); }));
    EXPECT_EQ(*removed, Error::kOk);
    ASSERT_TRUE(cluster.WaitForLeader());
    EXPECT_NE(*cluster.Leader(), old);
  }
}

// Members crash and are cut off at random under load. In the end every member holds every answered write.
class NodeClusterFaults : public ::testing::TestWithParam<uint64_t> {};

TEST_P(NodeClusterFaults, AnsweredWritesSurvive) {
  SimCluster cluster({.members = 3, .seed = GetParam(), .loss = 0.02});
  ASSERT_TRUE(cluster.WaitForLeader());
  base::Random& random = cluster.random();
  struct Write {
    std::string key, value;
    std::shared_ptr<SimCluster::Result> result;
  };
  std::vector<Write> writes;
  std::optional<size_t> down;
  for (int round = 0; round < 60; ++round) {
    for (int k = 0; k < 5; ++k) {
      size_t on = random.Below(3);
      if (!cluster.alive(on)) continue;
      std::string key = "k" + std::to_string(writes.size());
      writes.push_back({key, "v" + key, cluster.Put(on, key, "v" + key)});
    }
    cluster.RunFor(milliseconds(random.Below(400)));
    if (down && random.Chance(0.5)) {
      if (cluster.alive(*down)) {
        cluster.Isolate(*down, false);
      } else {
        cluster.Restart(*down);
      }
      down.reset();
    } else if (!down && random.Chance(0.5)) {
      down = random.Below(3);
      if (random.Chance(0.7)) {
        cluster.Crash(*down);
      } else {
        cluster.Isolate(*down, true);
      }
    }
  }
  if (down) cluster.alive(*down) ? cluster.Isolate(*down, false) : cluster.Restart(*down);
  ASSERT_TRUE(cluster.WaitForLeader());
  cluster.RunFor(seconds(10));
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.Converged(); })) << "seed " << GetParam();
  size_t answered = 0;
  for (const Write& write : writes) {
    if (!write.result->finished || write.result->outcome.error != Error::kOk) continue;
    ++answered;
    for (size_t i = 0; i < 3; ++i) {
      std::string record;
      ASSERT_TRUE(cluster.node(i).store().GetAt(write.key, 0, &record))
          << "seed " << GetParam() << ": member " << i << " lost " << write.key;
    }
  }
  EXPECT_GT(answered, 50u) << "seed " << GetParam();
}

INSTANTIATE_TEST_SUITE_P(Seeds, NodeClusterFaults, ::testing::Range<uint64_t>(1, 21));

}  // namespace
}  // namespace kvd::server
