// The leadership moves to a voter that can write the archive.

#include <gtest/gtest.h>

#include <chrono>
#include <string>

#include "handover_fixture.h"
#include "server/features/shared_settings/shared_settings.h"

namespace kvd::server {
namespace {

using std::chrono::seconds;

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
  EXPECT_TRUE(node(0).archive_handover().StopsArchive());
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
