// What an offline tool does with the directory of a member that does not run. This program links server/disk alone; the
// test server_disk_links_no_member looks at its symbols.
#include <gtest/gtest.h>

#include <filesystem>
#include <string>

#include "base/executor.h"
#include "base/file_system.h"
#include "server/disk/conf_state_codec.h"
#include "server/disk/database_import.h"
#include "server/disk/member_disk.h"
#include "server/disk/snapshot_file.h"
#include "storage/store.h"
#include "support/model_engine.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

class OfflineToolTest : public ::testing::Test {
 protected:
  OfflineToolTest() : dir_(std::filesystem::path(::testing::TempDir()) / "offline_tool_test") {
    std::filesystem::remove_all(dir_);
    std::filesystem::create_directories(dir_);
    options_.member_dir = dir_ / "member";
    options_.wal_dir = dir_ / "member" / "wal";
    options_.snap_dir = dir_ / "member" / "snap";
    options_.backend_dir = dir_ / "member" / "rocksdb";
    options_.wal_segment_bytes = 1 << 20;
  }
  ~OfflineToolTest() override {
    background_.Stop();
    std::filesystem::remove_all(dir_);
  }

  // A member that has applied its first entry and one key.
  void MakeMember() {
    MemberDisk disk(options_, fs_, background_);
    absl::StatusOr<MemberDisk::State> state = disk.Create(0xa, 0xc, {{0xa, {"http://a:1"}, false, "m1", {}}});
    ASSERT_TRUE(state.ok()) << state.status();
    storage::ApplyBatch batch = state->store->BeginApply();
    EXPECT_TRUE(batch.Put({.key = "key", .value = "value"}).ok());
    batch.SetConfState(ConfStateToJson({.voters = {0xa}}));
    batch.Commit({.index = 1, .term = 1});
  }

  const std::filesystem::path dir_;
  base::FileSystem& fs_ = base::PosixFileSystem();
  base::ThreadExecutor background_{"background"};
  DiskOptions options_;
};

TEST_F(OfflineToolTest, ReadsADirectory_AndCopiesItsDataThroughASnapshotFile) {
  MakeMember();
  MemberDisk disk(options_, fs_, background_);
  const std::string backup = dir_ / "backup.db";
  {
    absl::StatusOr<MemberDisk::Contents> contents = disk.Read();
    ASSERT_TRUE(contents.ok()) << contents.status();
    EXPECT_EQ(contents->member_id, 0xau);
    EXPECT_EQ(contents->cluster_id, 0xcu);
    EXPECT_EQ(contents->log->entries.size(), 1u);
    EXPECT_EQ(contents->store->applied().index, 1u);
    EXPECT_FALSE(MemberDisk(options_, fs_, background_).Read().ok()) << "it is in use";
    ASSERT_TRUE(WriteSnapshotFile(*contents->store->OpenImage(), fs_, backup, Checksum::kAppended).ok());
  }

  std::unique_ptr<storage::Engine> engine = storage::OpenModelEngine(storage::NewModelDisk());
  ImportOptions restored;
  restored.applied = {.index = 1, .term = 1};
  restored.conf_state = {.voters = {0xb}};
  restored.members = {.members = {{0xb, {"http://b:1"}, false, "m2", {}}}, .removed = {0xa}};
  restored.check_history = true;
  const absl::Status imported = ImportDatabase(fs_, backup, *engine, restored);
  ASSERT_TRUE(imported.ok()) << imported;
  absl::StatusOr<std::unique_ptr<storage::Store>> copy = storage::Store::Open(std::move(engine), background_);
  ASSERT_TRUE(copy.ok()) << copy.status();
  std::string record;
  EXPECT_TRUE((*copy)->GetAt("key", 0, &record));
  EXPECT_EQ((*copy)->conf_state(), ConfStateToJson({.voters = {0xb}}));
  EXPECT_TRUE((*copy)->GetTable(storage::Table::kMembers, "b", &record));
  EXPECT_FALSE((*copy)->GetTable(storage::Table::kMembers, "a", &record));
  EXPECT_TRUE((*copy)->GetTable(storage::Table::kMembersRemoved, "a", &record));

  // The member starts as if nothing had happened.
  absl::StatusOr<MemberDisk::State> state = disk.Open();
  ASSERT_TRUE(state.ok()) << state.status();
  EXPECT_EQ(state->log->LastIndex(), 1u);
}

TEST_F(OfflineToolTest, DirectoryWithoutAMember_IsNotFound) {
  MemberDisk disk(options_, fs_, background_);
  EXPECT_TRUE(absl::IsNotFound(disk.Read().status())) << disk.Read().status();
  EXPECT_FALSE(std::filesystem::exists(options_.member_dir)) << "reading makes no files";
}

}  // namespace
}  // namespace kvd::server
