// What a start finds out before it writes, with RocksDB on a real file system.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "base/executor.h"
#include "base/file_system.h"
#include "raft/conf_change.h"
#include "server/disk/conf_state_codec.h"
#include "server/disk/force_new_cluster.h"
#include "server/disk/log_records.h"
#include "server/disk/member_disk.h"
#include "server/disk/snapshot_file.h"
#include "storage/engine/rocks_engine.h"
#include "storage/store.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

using raft::ConfChangeType;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

constexpr uint64_t kOwn = 0xa;

Member MemberWithId(uint64_t id, bool is_learner = false) {
  return {id, {"http://host:" + std::to_string(id)}, is_learner, "m" + std::to_string(id), {}};
}

raft::Entry MemberChange(ConfChangeType type, const Member& member) {
  raft::ConfChange change;
  change.type = type;
  change.node = member.id;
  change.context = MemberToJson(member);
  return ChangeEntry(change, 0, 0);
}

raft::Entry JointChange(std::vector<raft::ConfChangeSingle> changes) {
  raft::Entry entry;
  entry.type = raft::EntryType::kConfChangeV2;
  entry.data = base::SharedBytes(raft::EncodeConfChange(raft::ConfChangeV2{
      .transition = raft::ConfChangeTransition::kJointExplicit, .changes = std::move(changes)}));
  return entry;
}

class InspectionTest : public ::testing::Test {
 protected:
  InspectionTest() { std::filesystem::remove_all(dir_); }
  ~InspectionTest() override {
    background_.Stop();
    std::filesystem::remove_all(dir_);
  }

  MemberDisk Disk(bool force = false) {
    DiskOptions options;
    options.member_dir = dir_ / "member";
    options.wal_dir = dir_ / "member/wal";
    options.snap_dir = dir_ / "member/snap";
    options.backend_dir = dir_ / "member/rocksdb";
    options.wal_segment_bytes = 1 << 16;
    options.write_buffer_bytes = 1 << 20;
    options.force_new_cluster = force;
    options.peer_urls = {"http://host:11"};  // another member has had it
    return {options, fs_, background_};
  }
  // A member whose database is empty, and whose log has these entries.
  void CreateWithLog(std::vector<raft::Entry> entries) {
    std::filesystem::remove_all(dir_);
    MemberDisk disk = Disk();
    absl::StatusOr<MemberDisk::State> state = disk.Create(kOwn, 0xc, {});
    ASSERT_TRUE(state.ok()) << state.status();
    state->hard.term = 2;
    ASSERT_TRUE(AppendAsCommitted(std::move(entries), *state).ok());
  }
  // A member that has applied and flushed a put at index 2 and another one at index 3. Its log has a marker there.
  void CreateWithData() {
    CreateWithLog({MemberChange(ConfChangeType::kAddNode, MemberWithId(kOwn)), {}, {}});
    MemberDisk disk = Disk();
    absl::StatusOr<MemberDisk::State> state = disk.Open();
    ASSERT_TRUE(state.ok()) << state.status();
    for (const uint64_t index : {2, 3}) {
      {
        storage::ApplyBatch batch = state->store->BeginApply();
        ASSERT_TRUE(batch.Put({.key = "key", .value = "value"}).ok());
        batch.PutTable(storage::Table::kMembers, "a", MemberToJson(MemberWithId(kOwn)));
        batch.SetConfState(ConfStateToJson({.voters = {kOwn}}));
        batch.Commit({.index = index, .term = 2});
      }
      state->store->Flush();
    }
    ASSERT_TRUE(state->wal->SaveSnapshot({3, 2, EncodeConfState({.voters = {kOwn}})}).ok());
  }
  std::map<std::string, std::string> Files() const {
    std::map<std::string, std::string> files;
    for (const auto& entry : std::filesystem::recursive_directory_iterator(dir_)) {
      files[entry.path()] =
          entry.is_directory() ? "" : base::ReadFile(fs_, entry.path()).value_or("unreadable");
    }
    return files;
  }
  void ExpectRefused(bool force, const std::string& text) {
    const auto before = Files();
    EXPECT_THAT(std::string(Disk(force).Open().status().message()), HasSubstr(text));
    EXPECT_TRUE(Files() == before) << "files have changed";
  }
  // Forces a new cluster twice. The second time has nothing left to change.
  void ExpectAloneAfterForce() {
    raft::Index last = 0;
    for (const bool again : {false, true}) {
      MemberDisk disk = Disk(/*force=*/true);
      const absl::StatusOr<MemberDisk::State> state = disk.Open();
      ASSERT_TRUE(state.ok()) << state.status();
      EXPECT_EQ(state->hard.commit, state->log->LastIndex());
      EXPECT_TRUE(!again || last == state->log->LastIndex());
      last = state->log->LastIndex();
    }
    MemberDisk disk = Disk();
    ASSERT_TRUE(disk.Inspect().ok());
    Member expected = MemberWithId(kOwn);
    expected.peer_urls = {"http://host:11"};
    EXPECT_THAT(disk.known_members(), ElementsAre(expected));
  }

  const std::filesystem::path dir_ = std::filesystem::path(::testing::TempDir()) / "inspection_test";
  base::FileSystem& fs_ = base::PosixFileSystem();
  base::ThreadExecutor background_{"background"};
};

TEST_F(InspectionTest, InspectAndRead_ChangeNoFile_AndKeepOtherProcessesOut) {
  CreateWithData();
  ASSERT_TRUE(base::WriteFileAtomically(fs_, dir_ / "member/wal/0.tmp", "left over").ok());
  const auto before = Files();
  {
    MemberDisk disk = Disk();
    ASSERT_TRUE(disk.Inspect().ok());
    EXPECT_EQ(disk.InspectStore().value()->current_revision(), 3);
    EXPECT_TRUE(absl::IsUnavailable(Disk().Open().status()));
    EXPECT_TRUE(absl::IsUnavailable(Disk().Create(kOwn, 0xc, {}).status()));
  }
  EXPECT_TRUE(Disk().Read().ok());
  EXPECT_TRUE(absl::IsAlreadyExists(Disk().Create(kOwn, 0xc, {}).status()));
  EXPECT_TRUE(Files() == before);
}

TEST_F(InspectionTest, ManifestWithoutItsEnd_IsRefused_AndTheNewerTablesStay) {
  CreateWithData();
  const std::string current = base::ReadFile(fs_, dir_ / "member/rocksdb/1/CURRENT").value();
  const std::filesystem::path manifest = dir_ / "member/rocksdb/1" / current.substr(0, current.size() - 1);
  const std::string whole = base::ReadFile(fs_, manifest).value();
  std::filesystem::resize_file(manifest, whole.size() / 2);
  ExpectRefused(/*force=*/false, "the snapshot between them is missing");
  ASSERT_TRUE(base::WriteFileAtomically(fs_, manifest, whole).ok());
  EXPECT_EQ(Disk().Read().value().store->current_revision(), 3);
}

TEST_F(InspectionTest, WritesOnTrial_ReachTheDiskOnlyIfTheTrialEnds) {
  std::filesystem::create_directories(dir_);
  ASSERT_TRUE(storage::OpenRocksEngine(dir_, {}).ok());
  for (const bool ends : {false, true}) {
    {
      const auto before = Files();
      const auto engine = storage::OpenRocksEngine(dir_, {.create_if_missing = false, .on_trial = true});
      ASSERT_TRUE(engine.ok()) << engine.status();
      const auto batch = (*engine)->NewBatch();
      batch->Put("key", "value");
      (*engine)->Write(*batch);
      (*engine)->Flush();
      EXPECT_TRUE(Files() == before);
      EXPECT_FALSE(storage::OpenRocksEngine(dir_, {.create_if_missing = false, .on_trial = true}).ok())
          << "locked";
      EXPECT_TRUE(!ends || (*engine)->EndTrial().ok());
    }
    std::string value;
    EXPECT_EQ(storage::OpenRocksEngine(dir_, {}).value()->Get("key", &value), ends);
  }
}

TEST_F(InspectionTest, PendingReceivedSnapshot_IsWhatToolsReadAndWhatIsForced) {
  CreateWithData();
  {
    MemberDisk disk = Disk();
    absl::StatusOr<MemberDisk::State> state = disk.Open();
    const std::string file = dir_ / "snapshot";
    ASSERT_TRUE(WriteSnapshotFile(*state->store->OpenImage(), fs_, file, Checksum::kNone).ok());
    const raft::SnapshotMeta meta{9, 2, {.voters = {kOwn}}};
    ASSERT_TRUE(
        disk.received().Receive(file, meta, [](const storage::Store&) { return absl::OkStatus(); }).ok());
    const wal::HardState hard{2, 0, 9};
    ASSERT_TRUE(state->wal->Append(&hard, {}).ok());
    ASSERT_TRUE(state->wal->SaveSnapshot(ToWal(meta)).ok());
  }
  const auto before = Files();
  EXPECT_EQ(Disk().Read().value().store->applied().index, 9U);
  EXPECT_TRUE(Files() == before);
  ExpectAloneAfterForce();
  EXPECT_EQ(Disk().Read().value().source, MemberDisk::Source::kActive);
}

TEST_F(InspectionTest, Force_InEachMembership_LeavesOneVoterAtItsNewAddress) {
  const raft::Entry own = MemberChange(ConfChangeType::kAddNode, MemberWithId(kOwn));
  const raft::Entry other = MemberChange(ConfChangeType::kAddNode, MemberWithId(0xb));
  Member twin = MemberWithId(0xb);  // refused when it is applied: its URL is taken
  twin.id = 0xd;
  const std::map<std::string, std::vector<raft::Entry>> logs = {
      {"voter", {own, other, MemberChange(ConfChangeType::kAddLearnerNode, MemberWithId(0xe, true))}},
      {"learner", {other, MemberChange(ConfChangeType::kAddLearnerNode, MemberWithId(kOwn, true))}},
      {"refused change", {own, other, MemberChange(ConfChangeType::kAddNode, twin)}},
      {"joint",
       {own, other, JointChange({{ConfChangeType::kAddNode, 0xe}, {ConfChangeType::kAddNode, 0xf}})}},
      {"joint, about to leave", {own, other, JointChange({{ConfChangeType::kRemoveNode, kOwn}})}},
      {"joint, about to be a learner", {own, other, JointChange({{ConfChangeType::kAddLearnerNode, kOwn}})}}};
  for (const auto& [name, entries] : logs) {
    SCOPED_TRACE(name);
    CreateWithLog(entries);
    ExpectAloneAfterForce();
  }
}

TEST_F(InspectionTest, Force_OnAMemberThatIsNone_IsRefused) {
  const raft::Entry other = MemberChange(ConfChangeType::kAddNode, MemberWithId(0xb));
  CreateWithLog({});
  ExpectRefused(/*force=*/true, "has received no data");
  CreateWithLog({other});
  ExpectRefused(/*force=*/true, "its data end before it was added");
  ExpectRefused(/*force=*/true, "lacks the writes that are only in the log");
  CreateWithLog({other, MemberChange(ConfChangeType::kAddNode, MemberWithId(kOwn)),
                 MemberChange(ConfChangeType::kRemoveNode, MemberWithId(kOwn))});
  ExpectRefused(/*force=*/true, "was removed from its cluster");
}

TEST_F(InspectionTest, Force_InterruptedWhileItReplacedALostLog_WorksAgain) {
  CreateWithData();
  const std::string log = dir_ / "member/wal";
  std::filesystem::remove_all(log);
  ASSERT_TRUE(wal::Wal::Create(fs_, log, EncodeLogMetadata(kOwn, 0xc), {.segment_bytes = 1 << 16}).ok());
  ExpectRefused(/*force=*/false, "entries are lost");
  ExpectAloneAfterForce();
}

}  // namespace
}  // namespace kvd::server
