// A repair within the running member. tests/sim/sickness.h combines it with other faults.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/strings.h"
#include "server/node/peers/peer_paths.h"
#include "server/node/repair/repair.h"
#include "sim_cluster.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

using sim::SimCluster;
using std::chrono::seconds;

class SelfRepairTest : public ::testing::Test {
 protected:
  // The log is cut, so it cannot rebuild a database.
  void Start() {
    SimCluster::Options options{
        .spare = 1, .flush_every_batches = 1, .wal_segment_bytes = 1 << 10, .max_wals = 2};
    options.node.settings.snapshot_count = 10;
    options.node.settings.corrupt_check_time = {};
    cluster_ = std::make_unique<SimCluster>(options);
    cluster_->RunFor(seconds(5));
    leader_ = cluster_->Leader().value_or(0);
    sick_ = (leader_ + 1) % 3;
    third_ = (leader_ + 2) % 3;
    ASSERT_TRUE(Writes("precious"));
    for (int i = 0; i < 50; ++i) ASSERT_TRUE(Writes(std::string(200, 'v')));
    cluster_->RunFor(seconds(2));
  }
  bool Await(const std::function<bool()>& done) {
    const base::Clock& clock = cluster_->scheduler().clock();
    for (const base::Nanos end = clock.Monotonic() + seconds(60); !done() && clock.Monotonic() < end;)
      cluster_->Step();
    return done();
  }
  bool Writes(const std::string& value) {
    const auto put = cluster_->Put(leader_, "k", value);
    return Await([&] { return put->finished; }) && put->outcome.error == Error::kOk;
  }
  void RestartDamaged() {
    cluster_->Kill(sick_);
    cluster_->DamageValues(sick_, "precious");
    cluster_->Restart(sick_);
    ASSERT_TRUE(sick().replica().applier().halted());
  }
  Node& sick() { return cluster_->node(sick_); }
  // What the member has promised to the others: term, vote and last index. It reads them from its disk, because a
  // running member would get them from the leader again.
  std::tuple<uint64_t, uint64_t, uint64_t> PromisesOnDisk() {
    const std::string dir = cluster_->DiskOf(sick_).wal_dir;
    const wal::SnapshotMarker marker = wal::Wal::ReadSnapshotMarkers(cluster_->fs(sick_), dir).value().back();
    const wal::Contents log = wal::Wal::Read(cluster_->fs(sick_), dir, marker).value();
    return {log.hard_state.term, log.hard_state.vote, marker.index + log.entries.size()};
  }
  bool IsWell() {
    return sick().service().phase() == ServicePhase::kServing && !sick().repair().wanted() &&
           cluster_->Converged();
  }

  std::unique_ptr<SimCluster> cluster_;
  size_t leader_ = 0;
  size_t sick_ = 0;
  size_t third_ = 0;
};

TEST_F(SelfRepairTest, PowerFailsAtEachStep_MemberReturnsWithItsPromises) {
  for (uint64_t step = 1; step < 200; ++step) {
    Start();
    const auto [term, vote, last_index] = PromisesOnDisk();
    ASSERT_NE(vote, 0U);
    const auto kept = ::testing::FieldsAre(term, vote, ::testing::Ge(last_index));
    RestartDamaged();
    cluster_->CrashAtOp(sick_, step, {});
    ASSERT_TRUE(Await([&] { return !cluster_->alive(sick_) || IsWell(); })) << step;
    if (cluster_->alive(sick_)) {
      EXPECT_THAT(PromisesOnDisk(), kept);
      EXPECT_GT(step, 5U);
      return;
    }
    cluster_->Restart(sick_);
    EXPECT_THAT(PromisesOnDisk(), kept) << step;
    ASSERT_TRUE(Await([&] { return IsWell(); })) << step;
  }
  FAIL() << "the repair never ends";
}

TEST_F(SelfRepairTest, ThirdMemberIsDown_WritesGoOnDuringTheTransfer) {
  Start();
  cluster_->SetSnapshotTime(seconds(30));
  RestartDamaged();
  cluster_->Kill(third_);
  ASSERT_TRUE(Await([&] { return sick().repair().running(); }));
  for (int i = 0; i < 20; ++i) ASSERT_TRUE(Writes("later"));
  EXPECT_EQ(sick().service().phase(), ServicePhase::kOutOfService);
  ASSERT_TRUE(Await([&] { return IsWell(); }));
  EXPECT_EQ(sick().repair().record().repairs, 1U);
  EXPECT_EQ(sick().repair().record().copied_from, cluster_->id(leader_));
}

TEST_F(SelfRepairTest, CopyBeforeTheEndOfTheLog_LaterEntriesStay) {
  Start();
  cluster_->SetSnapshotTime(seconds(30));
  RestartDamaged();
  cluster_->Kill(third_);
  ASSERT_TRUE(Await([&] { return sick().repair().running(); }));
  cluster_->RunFor(seconds(1));
  for (int i = 0; i < 5; ++i) ASSERT_TRUE(Writes("later"));
  const auto [term, vote, last_index] = PromisesOnDisk();
  ASSERT_TRUE(Await([&] { return sick().repair().record().repairs == 1; }));
  ASSERT_LT(sick().repair().record().copied_at, last_index);
  const int64_t revision = cluster_->node(leader_).store().current_revision();
  cluster_->Kill(leader_);
  cluster_->Crash(sick_);
  cluster_->Restart(sick_);
  EXPECT_THAT(PromisesOnDisk(), ::testing::FieldsAre(term, vote, ::testing::Ge(last_index)));
  cluster_->Restart(third_);
  EXPECT_TRUE(Await([&] { return sick().store().current_revision() == revision; }));
}

TEST_F(SelfRepairTest, EitherSourceStopsDuringTheTransfer_TheOtherHelps) {
  for (const bool leader : {true, false}) {
    Start();
    cluster_->SetSnapshotTime(seconds(5));
    RestartDamaged();
    ASSERT_TRUE(Await([&] { return sick().repair().running(); }));
    cluster_->Kill(leader ? leader_ : third_);
    EXPECT_TRUE(Await([&] { return IsWell(); }));
  }
}

TEST_F(SelfRepairTest, CopySkipsARemoval_TheCoreLearnsIt) {
  Start();
  cluster_->Kill(sick_);
  raft::ConfChange removal;
  removal.type = raft::ConfChangeType::kRemoveNode;
  removal.node = cluster_->id(third_);
  cluster_->node(leader_).replica().ProposeConfChange(
      removal, [] { return Error::kOk; }, [](ApplyOutcome&&) {});
  ASSERT_TRUE(Await([&] { return cluster_->node(leader_).cluster().View()->members.size() == 2; }));
  cluster_->Kill(third_);
  RestartDamaged();
  ASSERT_TRUE(Await([&] { return IsWell(); }));
  size_t voters = 0;
  sick().replica().driver().GetStatus(
      [&voters](const raft::Status& status) { voters = status.conf_state.voters.size(); });
  EXPECT_TRUE(Await([&] { return voters == 2; }));
}

TEST_F(SelfRepairTest, WrongRequests_ReplaceNothing) {
  Start();
  const auto status = [&](const std::string& body) {
    return cluster_->node(leader_)
        .repair()
        .Serve({"POST", std::string(peer_path::kCopy), body}, /*applies_entries=*/true)
        .status;
  };
  EXPECT_EQ(status(""), 400);
  EXPECT_EQ(status(base::StrCat("1 ", sick().member_id(), " send")), 400);
  EXPECT_EQ(status(base::StrCat(sick().cluster_id(), " 1 send")), 400);
  EXPECT_EQ(sick().repair().Request(sick().member_id()), Error::kMemberNotFound);
  EXPECT_EQ(status(base::StrCat(sick().cluster_id(), " ", sick().member_id(), " send")), 202);
  cluster_->RunFor(seconds(5));
  EXPECT_EQ(cluster_->snapshots_received(sick_), 0) << "it has not asked";
}

TEST_F(SelfRepairTest, ClusterRestarts_MemberThatIsALittleBehindNeedsNoSnapshot) {
  SimCluster::Options options{.flush_every_batches = 1};
  options.node.settings.snapshot_count = 5;
  options.node.settings.catch_up_time = seconds(60);
  cluster_ = std::make_unique<SimCluster>(options);
  cluster_->RunFor(seconds(5));
  leader_ = cluster_->Leader().value_or(0);
  sick_ = (leader_ + 1) % 3;
  cluster_->Kill(sick_);
  for (int i = 0; i < 30; ++i) ASSERT_TRUE(Writes("v"));
  for (size_t i = 0; i < 3; ++i) cluster_->Kill(i);
  for (size_t i = 0; i < 3; ++i) cluster_->Restart(i);
  ASSERT_TRUE(Await([&] { return IsWell(); }));
  EXPECT_EQ(cluster_->snapshots_received(sick_), 0);
}

}  // namespace
}  // namespace kvd::server
