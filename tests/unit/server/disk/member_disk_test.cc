// A member's data directory on a real file system, also with lost parts.
#include "server/disk/member_disk.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <string>

#include "base/executor.h"
#include "base/file_system.h"
#include "server/disk/conf_state_codec.h"
#include "storage/store.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

using ::testing::HasSubstr;

class MemberDiskTest : public ::testing::Test {
 protected:
  MemberDiskTest() : dir_(std::filesystem::path(::testing::TempDir()) / "member_disk_test") {
    std::filesystem::remove_all(dir_);
    std::filesystem::create_directories(dir_ / "member");
  }
  ~MemberDiskTest() override {
    background_.Stop();
    std::filesystem::remove_all(dir_);
  }

  DiskOptions Options() const {
    DiskOptions options;
    options.member_dir = dir_ / "member";
    options.wal_dir = dir_ / "member" / "wal";
    options.snap_dir = dir_ / "member" / "snap";
    options.backend_dir = dir_ / "member" / "rocksdb";
    options.wal_segment_bytes = 1 << 20;
    options.program_version = "1.2.3";
    options.name = "m1";
    return options;
  }
  MemberDisk Disk(bool force = false) {
    DiskOptions options = Options();
    options.force_new_cluster = force;
    return MemberDisk(options, base::PosixFileSystem(), background_);
  }
  std::string VersionFile() {
    return base::ReadFile(base::PosixFileSystem(), dir_ / "member" / "version").value_or("none");
  }
  void Create() {
    MemberDisk disk = Disk();
    ASSERT_TRUE(disk.Create(0xa, 0xc,
                            {{0xa, {"http://a:1"}, false, "m1", {}}, {0xb, {"http://b:1"}, false, "m2", {}}})
                    .ok());
  }
  void Lose(const std::string& part) { std::filesystem::remove_all(dir_ / "member" / part); }

  const std::filesystem::path dir_;
  base::ThreadExecutor background_{"background"};
};

TEST_F(MemberDiskTest, VersionFile_NamesProgramMemberAndCluster) {
  Create();
  const std::string first = VersionFile();
  EXPECT_THAT(first, ::testing::StartsWith("format 1\nkvd 1.2.3\nmember a\ncluster c\nhistory 0 "));
  // Directories of kvd 0.1.0 have no such file.
  Lose("version");
  ASSERT_TRUE(Disk().Open().ok());
  EXPECT_EQ(VersionFile(), first);
}

TEST_F(MemberDiskTest, History_SurvivesARestart_ButNotANewLog) {
  Create();
  const EpochState known{.id = MakeEpochId(1, false, 77), .origin = 5, .first_generation = 1};
  {
    MemberDisk disk = Disk();
    ASSERT_TRUE(disk.Open().value().epoch.value().blank);
    ASSERT_TRUE(disk.SaveEpoch(known).ok());
  }
  EXPECT_EQ(Disk().Open().value().epoch, known);
  Lose("wal");
  Lose("rocksdb");
  Create();
  EXPECT_EQ(Disk().Open().value().epoch.value().id, 0U);
}

TEST_F(MemberDiskTest, ForceNewCluster_BeginsAHistoryEachTime) {
  Create();
  const uint64_t first = Disk(true).Open().value().epoch.value().id;
  EXPECT_EQ(Disk().Open().value().epoch.value().id, first);
  const uint64_t second = Disk(true).Open().value().epoch.value().id;
  EXPECT_EQ(GenerationOf(first), 1U);
  EXPECT_EQ(GenerationOf(second), 2U);
}

TEST_F(MemberDiskTest, DataOfALaterProgram_AreRefusedAndLeftAlone) {
  Create();
  const std::string later = "format 2\nkvd 9.0.0\nmember a\ncluster c\n";
  ASSERT_TRUE(base::WriteFileAtomically(base::PosixFileSystem(), dir_ / "member" / "version", later).ok());
  absl::Status status = Disk().Open().status();
  EXPECT_EQ(status.code(), absl::StatusCode::kFailedPrecondition);
  EXPECT_THAT(std::string(status.message()), HasSubstr("start kvd 9.0.0 or newer"));
  EXPECT_EQ(VersionFile(), later);
}

TEST_F(MemberDiskTest, TheLogOfAnotherMember_IsRefused) {
  Create();
  ASSERT_TRUE(base::WriteFileAtomically(base::PosixFileSystem(), dir_ / "member" / "version",
                                        "format 1\nkvd 1.2.3\nmember d\ncluster c\n")
                  .ok());
  absl::Status status = Disk().Open().status();
  EXPECT_EQ(status.code(), absl::StatusCode::kDataLoss);
  EXPECT_THAT(std::string(status.message()), HasSubstr("is that of member a of cluster c"));
}

TEST_F(MemberDiskTest, LostDatabase_IsBuiltFromAWholeLog) {
  Create();
  Lose("rocksdb");
  MemberDisk disk = Disk();
  absl::StatusOr<MemberDisk::State> state = disk.Open();
  ASSERT_TRUE(state.ok()) << state.status();
  EXPECT_EQ(state->member_id, 0xau);
  EXPECT_EQ(state->store->applied().index, 0u);
  EXPECT_EQ(state->log->FirstIndex(), 1u);
  EXPECT_EQ(state->log->LastIndex(), 2u);
}

TEST_F(MemberDiskTest, LostDatabaseAndDamagedLog_AreBothNamed) {
  Create();
  Lose("rocksdb");
  for (const auto& entry : std::filesystem::directory_iterator(dir_ / "member" / "wal")) {
    if (entry.path().extension() == ".wal") std::filesystem::resize_file(entry.path(), 0);
  }
  absl::Status status = Disk().Open().status();
  EXPECT_EQ(status.code(), absl::StatusCode::kDataLoss);
  EXPECT_THAT(std::string(status.message()), HasSubstr("of the backend is missing"));
}

TEST_F(MemberDiskTest, EmptyDatabaseWithoutALog_IsAFirstStartThatFailed) {
  Create();
  Lose("wal");
  EXPECT_TRUE(Disk().CheckLogNotLost().ok());
}

TEST_F(MemberDiskTest, ForceNewCluster_KeepsTheLog_AndRemovesTheOtherMembers) {
  Create();
  {
    MemberDisk disk = Disk(true);
    absl::StatusOr<MemberDisk::State> state = disk.Open();
    ASSERT_TRUE(state.ok()) << state.status();
    EXPECT_EQ(state->log->LastIndex(), 3u) << "two that add the members, one that removes the other";
    EXPECT_EQ(state->hard.commit, 3u);
  }
  // The log keeps these entries. A second start adds none.
  MemberDisk disk = Disk(true);
  absl::StatusOr<MemberDisk::State> state = disk.Open();
  ASSERT_TRUE(state.ok()) << state.status();
  EXPECT_EQ(state->log->LastIndex(), 3u);
}

TEST(ConfStateJson, RoundTrip_AndEtcdsForm) {
  raft::ConfState state;
  state.voters = {1, 0x8e9e05c52164694d};
  state.learners = {3};
  std::string json = ConfStateToJson(state);
  EXPECT_EQ(json, "{\"voters\":[1,10276657743932975437],\"learners\":[3],\"auto_leave\":false}");
  raft::ConfState back;
  ASSERT_TRUE(ConfStateFromJson(json, &back));
  EXPECT_EQ(back, state);
  EXPECT_FALSE(ConfStateFromJson("[", &back));
  EXPECT_FALSE(ConfStateFromJson("", &back));
}

}  // namespace
}  // namespace kvd::server
