#include "server/replica/log_writer.h"

#include <gtest/gtest.h>

#include <memory>
#include <vector>

#include "raft/types.h"
#include "support/mem_file_system.h"
#include "support/sim_executor.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

constexpr char kDir[] = "/wal";

class NoNetwork final : public RaftTransport {
 public:
  void Send(std::vector<raft::Message>) override {}
  std::optional<base::Nanos> ActiveSince(raft::NodeId) const override { return std::nullopt; }
};

class LogWriterTest : public ::testing::Test {
 protected:
  LogWriterTest() : scheduler_(1), executor_(scheduler_.NewExecutor("log")) {
    auto wal = wal::Wal::Create(fs_, kDir, "metadata", {});
    EXPECT_TRUE(wal.ok()) << wal.status();
    wal_ = *std::move(wal);
    Start(raft::HardState());
  }

  void Start(const raft::HardState& hard) {
    LogWriter::Callbacks callbacks;
    callbacks.on_persisted = [this](const raft::Persisted&) { ++acknowledged_; };
    callbacks.on_failure = [this](const absl::Status& status) { failures_.push_back(status); };
    writer_ = std::make_unique<LogWriter>(*wal_, hard, *executor_, network_, std::move(callbacks));
  }

  void ReceiveSnapshot(raft::Index index, raft::Term term) {
    auto snapshot = std::make_shared<raft::Snapshot>();
    snapshot->meta = {index, term, {}};
    LogWriter::Job job;
    job.hard = raft::HardState{term, 0, index};
    job.snapshot = std::move(snapshot);
    job.must_sync = true;
    writer_->Submit(std::move(job));
  }
  raft::Index LastMarker() {
    scheduler_.RunFor(std::chrono::seconds(1));
    auto markers = wal::Wal::ReadSnapshotMarkers(fs_, kDir);
    EXPECT_TRUE(markers.ok()) << markers.status();
    return markers->back().index;
  }

  base::MemFileSystem fs_;
  base::SimScheduler scheduler_;
  std::unique_ptr<base::Executor> executor_;
  NoNetwork network_;
  std::unique_ptr<wal::Wal> wal_;
  std::unique_ptr<LogWriter> writer_;
  int acknowledged_ = 0;
  std::vector<absl::Status> failures_;
};

TEST_F(LogWriterTest, Checkpoint_MovesTheMarker) {
  ReceiveSnapshot(66, 10);
  EXPECT_EQ(LastMarker(), 66u);
  writer_->Checkpoint({70, 10, {}});
  EXPECT_EQ(LastMarker(), 70u);
}

// A member starts from the last marker in the log. A late checkpoint of the old state machine must not hide
// the marker of a snapshot that was received and acknowledged, and is not installed yet.
TEST_F(LogWriterTest, LateCheckpoint_LeavesTheMarkerOfANewerSnapshot) {
  ReceiveSnapshot(66, 10);
  ReceiveSnapshot(67, 11);
  writer_->Checkpoint({66, 10, {}});
  EXPECT_EQ(LastMarker(), 67u);
}

// The commit index in the log may be lower than the applied index with which the member starts.
TEST_F(LogWriterTest, Checkpoint_RightAfterTheStart) {
  Start(raft::HardState{10, 0, 70});
  writer_->Checkpoint({70, 10, {}});
  EXPECT_EQ(LastMarker(), 70u);
}

// A marker counts only up to the last commit index in the log.
TEST_F(LogWriterTest, Job_FromBeforeTheCheckpoint_LeavesItsMarker) {
  ReceiveSnapshot(66, 10);
  writer_->Checkpoint({70, 10, {}});
  EXPECT_EQ(LastMarker(), 70u);
  LogWriter::Job job;
  job.hard = raft::HardState{11, 0, 68};
  job.must_sync = true;
  writer_->Submit(std::move(job));
  EXPECT_EQ(LastMarker(), 70u);
}

TEST_F(LogWriterTest, FullDisk_IsTriedAgainTwiceASecond_HoweverManyJobsWait) {
  int writes = 0;
  fs_.SetFaultHook([&writes](base::MemFileSystem::Op op, const std::string&) {
    if (op != base::MemFileSystem::Op::kWrite) return absl::OkStatus();
    ++writes;
    return absl::ResourceExhaustedError("injected");
  });
  for (raft::Term term = 1; term <= 50; ++term) {
    LogWriter::Job job;
    job.hard = raft::HardState{term, 0, 0};
    job.must_sync = true;
    writer_->Submit(std::move(job));
    scheduler_.RunFor(std::chrono::milliseconds(10));
  }
  writes = 0;
  scheduler_.RunFor(std::chrono::seconds(10));
  EXPECT_LE(writes, 21);
  EXPECT_TRUE(writer_->is_full());
  EXPECT_GE(writer_->waiting_for(), std::chrono::seconds(10));
  fs_.SetFaultHook(nullptr);
  scheduler_.RunFor(std::chrono::seconds(1));
  EXPECT_EQ(acknowledged_, 1);
  EXPECT_EQ(writer_->waiting_for(), base::Nanos(0));
}

// The writer waits for room only as long as nothing that was written can be lost: not after a failed sync.
TEST_F(LogWriterTest, SyncWithoutRoom_EndsTheMember) {
  fs_.SetFaultHook([](base::MemFileSystem::Op op, const std::string&) {
    return op == base::MemFileSystem::Op::kSync ? absl::ResourceExhaustedError("injected") : absl::OkStatus();
  });
  LogWriter::Job job;
  job.hard = raft::HardState{1, 0, 0};
  job.must_sync = true;
  writer_->Submit(std::move(job));
  scheduler_.RunFor(std::chrono::seconds(10));
  ASSERT_EQ(failures_.size(), 1u);
  EXPECT_TRUE(absl::IsDataLoss(failures_[0])) << failures_[0];
  EXPECT_EQ(acknowledged_, 0);
}

}  // namespace
}  // namespace kvd::server
