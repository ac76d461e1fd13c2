// Who leads next, for each cause of a handover. Each case runs with each follower as the right choice.

#include "server/node/leadership/handover.h"

#include <gtest/gtest.h>

#include <chrono>
#include <memory>
#include <optional>
#include <vector>

#include "server/node/shared_settings.h"
#include "sim_cluster.h"

namespace kvd::server {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

// Member 0 leads.
class NextLeaderTest : public ::testing::TestWithParam<size_t> {
 protected:
  static size_t right() { return GetParam(); }
  static size_t wrong() { return 3 - GetParam(); }
  Node& node(size_t member) { return cluster_->node(member); }

  void Start(std::optional<size_t> preferred = std::nullopt) {
    sim::SimCluster::Options options;
    if (preferred) {
      options.priorities = {9, 0, 0};
      options.priorities[*preferred] = 5;
    }
    cluster_ = std::make_unique<sim::SimCluster>(options);
    ASSERT_TRUE(cluster_->WaitForLeader());
    node(cluster_->Leader().value_or(0)).replica().MoveLeader(cluster_->id(0), [](Error) {});
    cluster_->RunFor(seconds(15));
    ASSERT_EQ(cluster_->Leader(), 0U);
  }
  void FillDisk(size_t member) {
    cluster_->SetDiskRoom(member, 10 << 20);
    ASSERT_TRUE(cluster_->RunUntil([&] { return node(member).space().disk_nearly_full(); }));
  }
  bool Replace() {
    std::optional<bool> result;
    node(0).handover().Replace(cluster_->id(0), [&result](bool ok) { result = ok; });
    EXPECT_TRUE(cluster_->RunUntil([&] { return result.has_value(); }));
    return result.value_or(false);
  }
  void RemoveLeaderAt(size_t member) {
    node(member).members().Remove(cluster_->id(0), [](Error, const std::vector<Member>&) {});
  }
  // A wrong choice would hand over again, so only the first one counts.
  void ExpectRightChoice() {
    const auto leads = [this](size_t member) {
      return cluster_->alive(member) && node(member).replica().is_leader();
    };
    ASSERT_TRUE(cluster_->RunUntil([&] { return leads(1) || leads(2); }, milliseconds(900)));
    EXPECT_TRUE(leads(right()));
  }

  std::unique_ptr<sim::SimCluster> cluster_;
};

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

// Only right() has a target.
class ArchiveLeader : public NextLeaderTest {
 protected:
  void GiveTarget() {
    node(right()).shared_settings().SetArchive({.writer = [this] { return writer_; },
                                                .error = [] { return std::string(); },
                                                .refused_bytes = [] { return uint64_t{0}; },
                                                .age = [] { return base::Nanos(0); },
                                                .usual_age = seconds(35)});
  }
  void Cut(bool cut) {
    cluster_->CutLink(right(), wrong(), cut);
    cluster_->CutLink(wrong(), right(), cut);
  }
  raft::Term term() { return node(0).replica().driver().term(); }

  kvdpb::Duties::Writer writer_ = kvdpb::Duties::ABLE;
};

INSTANTIATE_TEST_SUITE_P(Follower, ArchiveLeader, ::testing::Values(1, 2));

TEST_P(ArchiveLeader, WriterThatMissesAVoter_LeadsOnlyOnceItReachesIt) {
  Start();
  Cut(true);
  GiveTarget();
  const raft::Term before = term();
  cluster_->RunFor(seconds(60));
  EXPECT_EQ(term(), before);
  EXPECT_TRUE(node(0).shared_settings().StopsArchive());
  Cut(false);
  cluster_->RunFor(seconds(5));
  EXPECT_EQ(cluster_->Leader(), right());
}

TEST_P(ArchiveLeader, WriterBesideADeadVoter_Leads) {
  Start();
  cluster_->Kill(wrong());
  GiveTarget();
  cluster_->RunFor(seconds(5));
  EXPECT_EQ(cluster_->Leader(), right());
}

TEST_P(ArchiveLeader, VoterThatHasNotWritten_DoesNotLead) {
  Start();
  const raft::Term before = term();
  GiveTarget();
  for (const auto state : {kvdpb::Duties::UNSURE, kvdpb::Duties::FAILING}) {
    writer_ = state;
    cluster_->RunFor(seconds(60));
  }
  EXPECT_EQ(term(), before);
}

TEST_P(ArchiveLeader, SickWriter_DoesNotLead) {
  Start();
  FillDisk(right());
  GiveTarget();
  const raft::Term before = term();
  cluster_->RunFor(seconds(60));
  EXPECT_EQ(term(), before);
}

TEST_P(ArchiveLeader, TargetThatComesAndGoes_MovesNothingToAPreferredVoter) {
  Start(wrong());
  const raft::Term before = term();
  GiveTarget();
  for (int round = 0; round < 3; ++round) {
    for (const auto state : {kvdpb::Duties::ABLE, kvdpb::Duties::UNSURE, kvdpb::Duties::FAILING}) {
      writer_ = state;
      cluster_->RunFor(seconds(35));
    }
  }
  EXPECT_EQ(cluster_->Leader(), right());
  EXPECT_EQ(term(), before + 1);
}

}  // namespace
}  // namespace kvd::server
