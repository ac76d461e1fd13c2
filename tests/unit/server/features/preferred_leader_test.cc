// The leadership moves to the stable voter with the highest priority, and that costs no write.

#include "server/features/preferred_leader/preferred_leader.h"

#include <gtest/gtest.h>

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "cluster_steps.h"
#include "server/node/handover/handover.h"
#include "server/node/peers/peer_paths.h"
#include "server/replica/fence.h"
#include "sim_cluster.h"

namespace kvd::server {
namespace {

using sim::SimCluster;

using std::chrono::milliseconds;
using std::chrono::seconds;

// Member 0 leads at first, and member 1 is preferred. The times are the defaults.
class PreferredLeaderTest : public ::testing::Test {
 protected:
  void Start(const std::vector<uint32_t>& priorities, size_t spare = 0) {
    SimCluster::Options options{
        .members = priorities.size() - spare, .spare = spare, .seed = 11, .priorities = priorities};
    options.node.settings.corrupt_check_time = options.node.compact_hash_check_interval = seconds(0);
    options.node.settings.digest_check_interval = seconds(0);  // so that a fence stays
    cluster_ = std::make_unique<SimCluster>(options);
    ASSERT_TRUE(cluster_->WaitForLeader());
    // Founders refuse each other's messages for a moment, while they store their history.
    cluster_->RunFor(milliseconds(100));
    node(cluster_->Leader().value_or(0)).replica().MoveLeader(cluster_->id(0), [](Error) {});
    ASSERT_TRUE(Leads(0, seconds(2)));
    // The former leader may be the last to learn that.
    ASSERT_TRUE(cluster_->RunUntil([this] { return !node(1).replica().is_leader(); }, milliseconds(20)));
  }

  NodeWithFeatures& node(size_t member) { return cluster_->node(member); }
  base::Nanos Now() { return cluster_->scheduler().clock().Monotonic(); }
  bool Leads(size_t member, base::Nanos within) {
    const auto leads = [&] { return cluster_->alive(member) && node(member).replica().is_leader(); };
    return cluster_->RunUntil(leads, within) && cluster_->WaitForLeader();
  }
  std::optional<base::Nanos> Move(size_t from, size_t to) {
    std::optional<Error> result;
    std::optional<base::Nanos> held;
    node(from).preferred_leader().Move(cluster_->id(to), [&](Error error, std::optional<base::Nanos> hold) {
      result = error;
      held = hold;
    });
    EXPECT_TRUE(cluster_->RunUntil([&] { return result.has_value(); }));
    EXPECT_EQ(result, Error::kOk);
    return held;
  }
  // Calls `step`, which takes time, for half a minute. No election may begin meanwhile.
  void ExpectNoChange(const std::function<void()>& step) {
    const uint64_t term = node(0).term();
    for (const base::Nanos end = Now() + seconds(30); Now() < end;) step();
    EXPECT_EQ(node(0).term(), term);
    EXPECT_EQ(node(0).preferred_leader().state().transfers, 0u);
  }
  void ExpectNoChange() {
    ExpectNoChange([this] { cluster_->RunFor(seconds(30)); });
  }
  void Cut(size_t a, size_t b) {
    cluster_->CutLink(a, b, true);
    cluster_->CutLink(b, a, true);
  }

  std::unique_ptr<SimCluster> cluster_;
};

TEST_F(PreferredLeaderTest, SeveralPriorities_OneTransferToTheHighestAndNoWriteFails) {
  Start({0, 9, 5});
  cluster_->RunFor(seconds(9));
  const uint64_t term = node(0).term();
  const int64_t before = node(0).store().current_revision();
  std::vector<std::shared_ptr<SimCluster::Result>> puts;
  for (size_t i = 0; i < 600; ++i) {
    puts.push_back(cluster_->Put(i % 3, "key", "value"));
    cluster_->RunFor(milliseconds(5));
  }
  EXPECT_EQ(cluster_->Leader(), 1u);
  cluster_->RunFor(seconds(25));
  EXPECT_EQ(node(1).term(), term + 1);
  for (const auto& put : puts) ASSERT_TRUE(put->finished && put->outcome.error == Error::kOk);
  EXPECT_EQ(node(0).store().current_revision(), before + 600);
}

TEST_F(PreferredLeaderTest, EqualPriorityOrALearner_NoTransfer) {
  Start({4, 4, 0, 9}, /*spare=*/1);
  const Member learner = cluster_->Joining(3, /*learner=*/true);
  cluster_->RunFor(seconds(6));
  ASSERT_EQ(ResultOf(*cluster_, [&](auto done) { node(0).members().Add(learner, done); }), Error::kOk);
  ASSERT_TRUE(cluster_->BootJoined(3, node(0).cluster().View()->Members()).ok());
  ExpectNoChange();
  ASSERT_EQ(ResultOf(*cluster_, [&](auto done) { node(0).members().Promote(learner.id, done); }), Error::kOk);
  EXPECT_TRUE(Leads(3, seconds(12)));
}

TEST_F(PreferredLeaderTest, RestartsOrPausesOrIsCutOff_NoTransferUntilItIsStable) {
  Start({0, 9, 0});
  ExpectNoChange([this] {
    cluster_->Kill(1);
    cluster_->Restart(1);
    cluster_->RunFor(seconds(8));
  });
  ExpectNoChange([this] {
    cluster_->Pause(1, milliseconds(1100));
    cluster_->RunFor(seconds(8));
  });
  ExpectNoChange([this] {
    cluster_->Isolate(1, true);
    cluster_->RunFor(milliseconds(2500));
    cluster_->Isolate(1, false);
    cluster_->RunFor(seconds(6));
  });
  EXPECT_TRUE(Leads(1, seconds(6)));
}

TEST_F(PreferredLeaderTest, ReachesOnlyTheLeaderOrNotEveryVoter_NoTransfer) {
  Start({0, 9, 0, 0, 0});
  for (const size_t other : {2, 3, 4}) Cut(1, other);
  ExpectNoChange();
  EXPECT_EQ(node(1).preferred_leader().state().problem, "it does not reach a majority of the voters");
  cluster_->Heal();
  Cut(1, 4);
  ExpectNoChange();
  cluster_->Kill(4);
  EXPECT_TRUE(Leads(1, seconds(2)));
}

TEST_F(PreferredLeaderTest, SlowDiskOrSlowApplyWithoutLoad_NoTransfer) {
  Start({0, 9, 0});
  cluster_->RunFor(seconds(6));
  const sim::Latency slow{.max = seconds(10)};
  cluster_->SetLogLatency(1, slow);
  ExpectNoChange();
  cluster_->SetLogLatency(1, {});
  cluster_->SetApplyLatency(1, slow);
  ExpectNoChange();
  EXPECT_GE(node(0).preferred_leader().state().failures, 2u);
  cluster_->SetApplyLatency(1, {});
  EXPECT_TRUE(Leads(1, seconds(30)));
}

TEST_F(PreferredLeaderTest, FullDiskOrAFenceOrAStop_NoTransfer) {
  Start({0, 9, 0});
  cluster_->SetDiskRoom(1, 1 << 20);
  ExpectNoChange();
  EXPECT_EQ(node(1).preferred_leader().state().problem, "its disk is nearly full");
  cluster_->SetDiskRoom(1, std::nullopt);
  node(0).replica().ProposeOwn(RequestField::kLeaseGrant, FenceGrantRequest(cluster_->id(1)), std::nullopt,
                               [](ApplyOutcome&&) {});
  ExpectNoChange();
  node(0).replica().ProposeOwn(RequestField::kLeaseRevoke, FenceRevokeRequest(cluster_->id(1)), std::nullopt,
                               [](ApplyOutcome&&) {});
  cluster_->RunFor(seconds(5));
  EXPECT_EQ(node(1).preferred_leader().state().problem, "");
  node(1).preferred_leader().Withdraw();
  ExpectNoChange();
}

TEST_F(PreferredLeaderTest, CrashesWheneverItLeads_EveryLeaderWaitsLonger) {
  Start({0, 9, 0});
  size_t leader = 0;
  for (const int wait : {10, 20, 20, 20, 20, 60}) {
    SCOPED_TRACE(wait);
    ASSERT_FALSE(Leads(1, seconds(wait - 1)));
    ASSERT_TRUE(Leads(1, seconds(5)));
    cluster_->Kill(1);
    ASSERT_TRUE(cluster_->WaitForLeader());
    cluster_->Restart(1);
    leader = 2 - leader;  // not the one that has made the last transfer
    node(cluster_->Leader().value_or(0)).replica().MoveLeader(cluster_->id(leader), [](Error) {});
  }
}

TEST_F(PreferredLeaderTest, TransferFails_WritesSucceedAndTheNextOneComesLater) {
  Start({0, 9, 0});
  const auto transfers = [this] { return node(0).preferred_leader().state().transfers; };
  ASSERT_TRUE(cluster_->RunUntil([&] { return transfers() == 1; }));
  cluster_->CutLink(0, 1, true);
  // The write waits until the leader has given the transfer up.
  EXPECT_EQ(PutOn(*cluster_, 2), Error::kOk);
  cluster_->CutLink(0, 1, false);
  EXPECT_FALSE(Leads(1, seconds(20)));
  EXPECT_EQ(transfers(), 1u);
  EXPECT_EQ(node(0).preferred_leader().state().failures, 1u);
  EXPECT_TRUE(Leads(1, seconds(5)));
}

TEST_F(PreferredLeaderTest, MovedByAnOperator_StaysForTheHold) {
  Start({0, 9, 0});
  ASSERT_TRUE(Leads(1, seconds(12)));
  EXPECT_EQ(Move(1, 2), std::chrono::minutes(5));
  cluster_->Kill(1);
  cluster_->Restart(1);
  EXPECT_FALSE(Leads(1, seconds(299)));
  EXPECT_TRUE(Leads(1, seconds(3)));
}

TEST_F(PreferredLeaderTest, MovedToItselfDuringATransfer_NoHoldIsPromised) {
  Start({0, 9, 0});
  ASSERT_TRUE(cluster_->RunUntil([this] { return node(0).preferred_leader().state().transfers == 1; }));
  EXPECT_EQ(Move(0, 0), base::Nanos(0));
  EXPECT_TRUE(Leads(1, seconds(2)));
}

TEST_F(PreferredLeaderTest, HeldLeaderStops_ThePreferredMemberIsItsSuccessor) {
  Start({0, 9, 5});
  cluster_->RunFor(seconds(2));
  EXPECT_TRUE(Move(0, 0).has_value());
  ExpectNoChange();
  node(0).preferred_leader().Withdraw();
  node(0).handover().Replace(cluster_->id(0), [](bool) {});
  EXPECT_TRUE(Leads(1, seconds(1)));
}

TEST_F(PreferredLeaderTest, NoPriorities_NoHoldIsStatedAndBadMessagesAreRefused) {
  Start({0, 0, 0});
  EXPECT_EQ(Move(0, 1), std::nullopt);
  const LeaderMessage good{.cluster_id = node(0).cluster_id(), .from = cluster_->id(1)};
  const auto status = [this](const std::string& body) {
    int result = 0;
    node(0).OnRequest({"POST", std::string(peer_path::kLeadership), body},
                      [&result](const PeerAnswer& answer) { result = answer.status; });
    EXPECT_TRUE(cluster_->RunUntil([&] { return result != 0; }));
    return result;
  };
  EXPECT_EQ(status(EncodeLeaderMessage(good)), 200);
  EXPECT_EQ(status(""), 400);
  EXPECT_EQ(status(EncodeLeaderMessage(good) + "\xff"), 400);
  EXPECT_EQ(status(EncodeLeaderMessage({.cluster_id = 7, .from = good.from})), 400);
  EXPECT_EQ(status(EncodeLeaderMessage({.cluster_id = good.cluster_id, .from = 7})), 400);
}

// The reports of two members, twice a second. `behind`: member 1 applies nothing.
void Report(LeaderChoice& choice, int from_s, int to_s, bool behind = false) {
  for (int half = 2 * from_s; half <= 2 * to_s; ++half) {
    const auto commit = static_cast<uint64_t>(half);
    for (const uint64_t id : {1, 2}) {
      const LeaderMessage report{.from = id,
                                 .applied = behind && id == 1 ? 0 : commit,
                                 .priority = 10 - id,
                                 .fit_for = seconds(1000)};
      choice.OnReport(report, commit, milliseconds(500) * half);
    }
  }
}

TEST(LeaderChoice, TheHighestIsBehindOrItsTransferFailed_TheNextOneIsChosen) {
  const auto any = [](const LeaderMessage&) { return true; };
  LeaderChoice choice(seconds(2));
  Report(choice, 1, 11, /*behind=*/true);
  EXPECT_EQ(choice.Choose(seconds(10), seconds(11), any), 2u);
  Report(choice, 12, 22);
  EXPECT_EQ(choice.Choose(seconds(10), seconds(22), any), 1u);
  choice.OnFailure(1, seconds(22));
  Report(choice, 23, 50);
  EXPECT_EQ(choice.Choose(seconds(20), seconds(50), any), 2u);
  EXPECT_EQ(choice.Choose(seconds(20), seconds(53), any), 0u) << "the reports have ended";
}

TEST(TransferBackoff, ManyTransfers_TheWaitIsBoundedAndEnds) {
  TransferBackoff backoff(seconds(10));
  TransferBackoff other(seconds(10));
  for (int i = 0; i < 100; ++i) backoff.OnTransfer(seconds(i));
  other.Merge(backoff.record(seconds(100)), seconds(101));
  backoff.Merge(other.record(seconds(101)), seconds(1000));
  EXPECT_EQ(other.Wait(seconds(101)), seconds(300));
  EXPECT_EQ(backoff.Wait(seconds(100 + 8 * 300)), seconds(10));
}

}  // namespace
}  // namespace kvd::server
