#include <algorithm>
#include <memory>

#include "cluster.h"
#include "gtest/gtest.h"

namespace kvd::raft {
namespace {

TEST(EarlyElection, AllFollowersNoticeAtOnce_OneElectionWithoutATick) {
  for (const NodeId size : {3, 4, 5, 7}) {
    TestCluster c(size);
    c.Elect(1);
    c.Isolate(1);
    for (NodeId id = 2; id <= size; ++id) c.core(id).ReportStopped(1);
    c.Stabilize();
    EXPECT_EQ(c.Leader(), 2u) << size;
    EXPECT_EQ(c.core(2).term(), c.core(1).term() + 1) << size;
  }
}

TEST(EarlyElection, FollowersNoticeInAnyOrder_LongestLogWins) {
  for (const NodeId first : {2, 3}) {
    TestCluster c(3);
    c.Elect(1);
    c.Cut(1, 2);
    ASSERT_EQ(c.Propose(1, "only member 3 gets this"), ProposeResult::kOk);
    c.Stabilize();
    c.Isolate(1);
    for (const NodeId id : {first, 5 - first}) {
      c.core(id).ReportStopped(1);
      c.Stabilize();
    }
    EXPECT_EQ(c.Leader(), 3u) << first;
  }
}

TEST(EarlyElection, WrongReportOfAMinority_LeaderAndTermStay) {
  TestCluster c(3);
  c.Elect(1);
  const Term term = c.core(1).term();
  c.core(2).ReportStopped(1);
  c.core(3).ReportStopped(2);
  c.Stabilize();
  c.Tick(1);
  c.Stabilize();
  for (const NodeId id : {1, 2, 3}) {
    EXPECT_EQ(c.core(id).leader(), 1u);
    EXPECT_EQ(c.core(id).term(), term);
  }
}

// Members of etcd take no part in early elections.
TEST(EarlyElection, OtherFollowerOnlyTimesOut_ElectionSucceedsThen) {
  TestCluster c(3);
  c.Elect(1);
  c.Isolate(1);
  c.core(2).ReportStopped(1);
  c.Stabilize();
  while (c.core(3).role() == Role::kFollower) c.Tick(3);
  c.Stabilize();
  EXPECT_EQ(c.Leader(), 2u);
}

// Member 1 leads, and its followers have had a heartbeat.
class PatientCluster : public TestCluster {
 public:
  explicit PatientCluster(size_t size, NodeId without_patience = kNoNode)
      : TestCluster(size, {.patience_ticks = 4}) {
    if (without_patience != kNoNode) {
      const TestNode& node = (*this)[without_patience];
      nodes[without_patience] =
          std::make_unique<TestNode>(Config{.id = without_patience}, 1, this, node.disk(), node.machine());
    }
    Elect(1);
    Run(1);
    first_term = core(1).term();
  }

  // All members tick, except `frozen`, which gets no messages either.
  void Run(int ticks, NodeId frozen = kNoNode) {
    if (frozen != kNoNode) Isolate(frozen);
    for (int i = 0; i < ticks; ++i) {
      TickAllBut(frozen);
      Stabilize();
    }
    if (frozen != kNoNode) Heal();
  }
  void TickAllBut(NodeId frozen) {
    for (const auto& [id, node] : nodes) {
      if (id != frozen) Tick(id);
    }
  }
  // Each message goes one way.
  void Hop() {
    Settle();
    Deliver();
  }

  Term first_term = 0;
};

TEST(EarlyElection, SilentLeader_OneElectionAfterThePatience) {
  for (const NodeId size : {3, 4, 5, 7}) {
    PatientCluster c(size);
    c.Run(3, 1);
    EXPECT_EQ(c.CountEvents<trace::LeaderSuspected>(2), 0u) << size;
    c.Run(1, 1);
    EXPECT_EQ(c.CountEvents<trace::LeaderSuspected>(2), 1u) << size;
    EXPECT_EQ(c.Leader(), 2u) << size;
    EXPECT_EQ(c.core(2).term(), c.first_term + 1) << size;
  }
}

TEST(EarlyElection, MinorityMissesTheLeader_KeepsItAndTheTerm) {
  PatientCluster c(5);
  c.Cut(1, 2);
  c.Cut(1, 3);
  c.Run(9);
  EXPECT_EQ(c.CountEvents<trace::LeaderSuspected>(2), 1u);
  for (NodeId id = 1; id <= 5; ++id) {
    EXPECT_EQ(c.core(id).leader(), 1u);
    EXPECT_EQ(c.core(id).term(), c.first_term);
  }
}

TEST(EarlyElection, LeaderOrNeededVoterHasNoPatience_WholeTimeout) {
  for (const NodeId other : {1, 2, 3}) {
    PatientCluster c(3, other);
    c.Run(9, 1);
    for (const NodeId id : {2, 3}) EXPECT_EQ(c.core(id).term(), c.first_term) << other;
    c.Run(30, 1);
    EXPECT_NE(c.Leader(), 1u) << other;
  }
}

// A member of etcd would fail the writes that it has passed to the leader.
TEST(EarlyElection, MemberOutsideTheMajorityHasNoPatience_WholeTimeout) {
  PatientCluster c(5, 5);
  c.Run(1);
  c.Run(9, 1);
  for (NodeId id = 2; id <= 5; ++id) EXPECT_EQ(c.core(id).term(), c.first_term) << id;
}

TEST(EarlyElection, MemberIsDownSinceTheElection_OthersNeedNoTimeout) {
  TestCluster c(5, {.patience_ticks = 4});
  c.Isolate(5);
  c.Elect(1);
  c.Tick(1);
  c.Stabilize();
  c.Isolate(1);
  for (int tick = 0; tick < 4; ++tick) {
    for (NodeId id = 2; id <= 4; ++id) c.Tick(id);
    c.Stabilize();
  }
  EXPECT_EQ(c.core(2).role(), Role::kLeader);
}

TEST(EarlyElection, ShortStallsOfTheLeader_OnlyTheFirstCausesAnElection) {
  PatientCluster c(3);
  for (int stall = 0; stall < 20; ++stall) {
    c.Run(8, c.Leader());
    c.Run(3);
  }
  EXPECT_EQ(c.core(c.Leader()).term(), c.first_term + 1);
}

TEST(EarlyElection, Transfer_RaisesNoPatience) {
  PatientCluster c(3);
  ASSERT_EQ(c.core(1).TransferLeadership(2), TransferResult::kStarted);
  c.Run(2);
  ASSERT_EQ(c.Leader(), 2u);
  for (const NodeId id : {1, 2, 3}) EXPECT_EQ(c.core(id).patience(), 4);
}

TEST(EarlyElection, LeaderReturnsBeforeTheLastPreVote_TermStays) {
  PatientCluster c(3);
  c.Tick(2, 4);
  c.Tick(3, 3);
  c.Hop();
  c.Tick(1);
  c.Hop();  // the heartbeat comes before the pre-vote of member 3
  c.Stabilize();
  EXPECT_EQ(c.core(2).term(), c.first_term);
  EXPECT_EQ(c.core(2).patience(), 8);
}

TEST(EarlyElection, LeaderReturnsAfterTheLastPreVote_SuccessorWithoutATick) {
  for (const bool with_entry : {false, true}) {
    PatientCluster c(3);
    c.Tick(2, 4);
    c.Tick(3, 3);
    c.Hop();
    c.Hop();
    ASSERT_EQ(c.core(2).role(), Role::kCandidate);
    if (with_entry) {
      ASSERT_EQ(c.Propose(1, "the candidate lacks this"), ProposeResult::kOk);
    }
    c.Tick(1);
    c.Stabilize();
    ASSERT_NE(c.Leader(), kNoNode) << with_entry;
    EXPECT_GT(c.core(c.Leader()).term(), c.first_term);
  }
}

TEST(EarlyElection, VotesAreSplit_RepeatedWithoutATick) {
  PatientCluster c(5);
  c.Isolate(1);
  c.Cut(2, 3);
  c.Cut(3, 2);
  for (const NodeId id : {2, 3, 4, 5}) c.Tick(id, id <= 3 ? 4 : 3);
  c.Hop();
  c.Hop();
  ASSERT_EQ(c.core(2).role(), Role::kCandidate);
  ASSERT_EQ(c.core(3).role(), Role::kCandidate);
  c.Heal();
  c.Isolate(1);
  c.Settle();
  std::stable_partition(c.network.begin(), c.network.end(),
                        [](const Message& m) { return m.to == m.from + 2; });
  c.Stabilize();
  EXPECT_EQ(c.Leader(), 2u);
  EXPECT_EQ(c.core(2).term(), c.first_term + 2);
}

TEST(EarlyElection, MessagesTakeSeveralTicks_OneElection) {
  for (const NodeId size : {3, 5}) {
    PatientCluster c(size);
    c.Isolate(1);
    for (int hop = 0; hop < 12; ++hop) {
      c.TickAllBut(1);
      c.TickAllBut(1);
      c.Hop();
    }
    EXPECT_EQ(c.Leader(), 2u) << size;
    EXPECT_EQ(c.core(2).term(), c.first_term + 1) << size;
  }
}

TEST(EarlyElection, ReluctantMember_VotesButDoesNotAsk) {
  PatientCluster c(3);
  c.core(2).SetReluctant(true);
  c.Run(4, 1);
  EXPECT_EQ(c.Leader(), 3u);
  EXPECT_EQ(c.CountEvents<trace::LeaderSuspected>(2), 0u);
}

TEST(EarlyElection, ReluctantAtTheLastPreVote_TermStays) {
  PatientCluster c(3);
  c.Tick(2, 4);
  c.Tick(3, 3);
  c.Hop();
  c.core(2).SetReluctant(true);
  c.Stabilize();
  EXPECT_EQ(c.core(2).term(), c.first_term);
}

TEST(EarlyElection, PreVoteForThePresentTerm_DoesNotCount) {
  PatientCluster c(3);
  c.Tick(2, 4);
  (void)c.core(2).Step({.type = MessageType::kPreVoteResp, .to = 2, .from = 3, .term = c.first_term});
  EXPECT_EQ(c.core(2).term(), c.first_term);
}

}  // namespace
}  // namespace kvd::raft
