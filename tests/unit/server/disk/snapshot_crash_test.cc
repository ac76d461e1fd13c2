// A member is killed, or loses power, at any disk operation while it receives a snapshot, and again while it restarts.
// It must always start afterwards, with the state before the snapshot or with that of the snapshot.
#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "base/log.h"
#include "crash_machine.h"
#include "server/disk/conf_state_codec.h"
#include "server/disk/log_records.h"
#include "server/disk/member_disk.h"
#include "server/disk/snapshot_file.h"
#include "storage/engine/engine.h"
#include "storage/store.h"
#include "support/mem_file_system.h"
#include "support/model_engine.h"
#include "support/sim_executor.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

constexpr raft::Index kSnapshot = 10;
constexpr raft::Term kTerm = 2;
const raft::ConfState kMembers{.voters = {0xa, 0xb}};

std::vector<raft::Entry> Entries(raft::Index from, raft::Index to) {
  std::vector<raft::Entry> entries;
  for (raft::Index i = from; i <= to; ++i) entries.push_back({kTerm, i, raft::EntryType::kNormal, {}});
  return entries;
}

// A database at index kSnapshot, as another member would send it.
std::string SnapshotBytes(base::Executor& background) {
  auto store = storage::Store::Open(storage::OpenModelEngine(storage::NewModelDisk()), background);
  EXPECT_TRUE(store.ok()) << store.status();
  storage::ApplyBatch batch = (*store)->BeginApply();
  batch.Put({.key = "key", .value = "value"});
  batch.SetConfState(ConfStateToJson(kMembers));
  batch.Commit({kSnapshot, kTerm});
  base::MemFileSystem fs;
  EXPECT_TRUE(WriteSnapshotFile(*(*store)->OpenImage(), fs, "/image", Checksum::kNone).ok());
  return base::ReadFile(fs, "/image").value_or("");
}

absl::Status Append(MemberDisk::State& state, raft::Index from, raft::Index to) {
  const wal::HardState hard{kTerm, 0, to};
  absl::Status status = state.wal->Append(&hard, ToWal(Entries(from, to)));
  return status.ok() ? state.wal->Sync() : status;
}

// The writes of a running member that receives a snapshot, in their order.
absl::Status Receive(MemberDisk& disk, Machine& machine, MemberDisk::State& state, const std::string& bytes) {
  const raft::SnapshotMeta meta{kSnapshot, kTerm, kMembers};
  {
    std::shared_ptr<const SnapshotFiles::Temporary> file = disk.snapshots().NewFile();
    auto opened = machine.fs().Open(file->path(), base::FileSystem::Mode::kCreateNew);
    if (!opened.ok()) return opened.status();
    if (absl::Status written = (*opened)->WriteAt(0, bytes); !written.ok()) return written;
    opened->reset();
    absl::Status received =
        disk.received().Receive(file->path(), meta, [](const storage::Store&) { return absl::OkStatus(); });
    if (!received.ok()) return received;
  }
  absl::Status status = state.wal->SaveSnapshot(ToWal(meta));
  if (status.ok()) status = Append(state, kSnapshot + 1, kSnapshot);
  if (!status.ok()) return status;
  absl::StatusOr<ReceivedSnapshots::Activated> active = disk.received().Activate(meta);
  if (!active.ok()) return active.status();
  state.store = std::move(active->store);
  disk.received().Release(active->replaced);
  disk.received().RemoveUnused(kSnapshot);
  return Append(state, kSnapshot + 1, kSnapshot + 5);
}

class SnapshotCrashTest : public ::testing::Test {
 protected:
  SnapshotCrashTest() { base::SetLogLevel(base::LogLevel::kFatal); }
  ~SnapshotCrashTest() override { base::SetLogLevel(base::LogLevel::kInfo); }

  // The member starts, and its log has all entries after the applied index.
  static void ExpectStarts(Machine& machine, const std::function<void(MemberDisk::State&)>& then) {
    MemberDisk disk = machine.Disk();
    absl::StatusOr<MemberDisk::State> state = disk.Open();
    ASSERT_TRUE(state.ok()) << state.status();
    const raft::Index applied(state->store->applied().index);
    EXPECT_TRUE(applied == 0 || applied == kSnapshot) << applied;
    EXPECT_LE(state->log->FirstIndex(), applied + 1);
    EXPECT_GE(state->log->LastIndex(), applied);
    then(*state);
  }

  // False if the member has fewer operations than `first` or `second`.
  bool Run(const Failure& receiving, uint64_t first, const Failure& starting, uint64_t second) {
    SCOPED_TRACE(absl::StrCat("power loss ", receiving.power_loss, ", keeps ", receiving.keeps.keep_write,
                              ", operation ", first, ", then ", second));
    Machine machine(first * 1000 + second);
    {
      MemberDisk disk = machine.Disk();
      absl::StatusOr<MemberDisk::State> state = disk.Create(
          0xa, 0xc, {{0xa, {"http://a:1"}, false, "m1", {}}, {0xb, {"http://b:1"}, false, "m2", {}}});
      EXPECT_TRUE(state.ok()) << state.status();
      machine.FailAt(first, receiving);
      const absl::Status received = Receive(disk, machine, *state, bytes_);
      EXPECT_TRUE(received.ok() || machine.failed()) << received;
    }
    bool failed = machine.Recover();
    if (second > 0) {
      machine.FailAt(second, starting);
      (void)machine.Disk().Open();
      failed = machine.Recover();
    }
    // If the snapshot did not take effect, the leader sends entries instead.
    ExpectStarts(machine, [&](MemberDisk::State& state) {
      const raft::Index last = state.log->LastIndex();
      ++(last < kSnapshot ? without_ : with_);
      EXPECT_TRUE(Append(state, last + 1, kSnapshot + 10).ok());
    });
    ExpectStarts(machine, [&](MemberDisk::State& state) {
      EXPECT_EQ(state.log->LastIndex(), kSnapshot + 10);
      EXPECT_EQ(state.hard.commit, kSnapshot + 10);
    });
    return failed && !HasFailure();
  }

  std::string bytes_;
  size_t without_ = 0;  // runs in which the snapshot did not take effect
  size_t with_ = 0;
};

TEST_F(SnapshotCrashTest, FailureAtAnyOperation_LeavesAMemberThatStarts) {
  Machine maker(1);
  bytes_ = SnapshotBytes(maker.executor());
  const Failure nothing_unsynced{.keeps = {0, 0, 0}};
  const Failure everything{.keeps = {1, 0, 1}};
  const Failure some{.keeps = {0.5, 0.25, 0.5}};
  const Failure killed{.power_loss = false};
  using Way = std::pair<Failure, Failure>;
  for (const auto& [receiving, starting] : {Way{nothing_unsynced, nothing_unsynced}, Way{everything, some},
                                            Way{some, some}, Way{killed, nothing_unsynced}}) {
    // The member fails at operation `first` of receiving, and at operation `second` of its next start.
    for (uint64_t first = 1; Run(receiving, first, starting, 0); ++first) {
      for (uint64_t second = 1; Run(receiving, first, starting, second); ++second) {
      }
    }
    if (HasFailure()) return;
  }
  EXPECT_GT(without_, 100u);
  EXPECT_GT(with_, 100u);
}

}  // namespace
}  // namespace kvd::server
