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

}  // namespace
}  // namespace kvd::raft
