// Who leads next, for each cause of a handover.

#include "server/node/handover/handover.h"

#include <gtest/gtest.h>

#include <chrono>

#include "handover_fixture.h"

namespace kvd::server {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

INSTANTIATE_TEST_SUITE_P(Follower, NextLeaderTest, ::testing::Values(1, 2));

TEST_P(NextLeaderTest, StopBesideAFullDisk_IsTheHealthyVoter) {
  Start();
  FillDisk(wrong());
  EXPECT_TRUE(Replace());
  ExpectRightChoice();
}

TEST_P(NextLeaderTest, StopBesideAPreferredVoterThatStopsToo_IsTheOtherVoter) {
  Start(wrong());
  node(wrong()).service().Withdraw();
  EXPECT_TRUE(Replace());
  ExpectRightChoice();
}

TEST_P(NextLeaderTest, StopBesideAStuckVoter_IsTheOtherVoter) {
  Start();
  cluster_->Pause(wrong(), seconds(5));
  cluster_->Put(0, "key", "value");
  cluster_->RunFor(milliseconds(500));
  EXPECT_TRUE(Replace());
  ExpectRightChoice();
}

TEST_P(NextLeaderTest, StopWithoutAHealthyVoter_IsTheSickOne) {
  Start();
  FillDisk(right());
  cluster_->Kill(wrong());
  EXPECT_TRUE(Replace());
  ExpectRightChoice();
}

TEST_P(NextLeaderTest, StopAfterAFailedTransfer_IsTheOtherVoter) {
  Start();
  FillDisk(right());
  // While nothing is written, a voter that hangs looks better than one with a full disk.
  cluster_->Pause(wrong(), seconds(20));
  EXPECT_FALSE(Replace());
  EXPECT_TRUE(Replace());
  ExpectRightChoice();
}

TEST_P(NextLeaderTest, RemovalAtTheLeader_IsTheHealthyVoter) {
  Start();
  FillDisk(wrong());
  RemoveLeaderAt(0);
  ExpectRightChoice();
}

TEST_P(NextLeaderTest, RemovalAtASickFollower_IsTheHealthyVoter) {
  Start();
  FillDisk(wrong());
  RemoveLeaderAt(wrong());
  ExpectRightChoice();
}

TEST_P(NextLeaderTest, RemovalBesideAPriority_IsThePreferredVoter) {
  Start(right());
  RemoveLeaderAt(0);
  ExpectRightChoice();
}

TEST_P(NextLeaderTest, SickLeaderBesideAPriority_IsThePreferredVoter) {
  Start(right());
  FillDisk(0);
  ExpectRightChoice();
}

}  // namespace
}  // namespace kvd::server
