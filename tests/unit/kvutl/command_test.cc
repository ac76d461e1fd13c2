// kvutl's commands on files of a member, a backup, and damaged ones.
#include "command.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <map>
#include <sstream>

#include "base/executor.h"
#include "base/file_system.h"
#include "offline_member.h"
#include "server/disk/conf_state_codec.h"
#include "server/disk/member_disk.h"
#include "server/disk/snapshot_file.h"
#include "server/lease/lease_record.h"
#include "server/membership/epoch.h"
#include "server/replica/alarms.h"
#include "server/replica/apply_level.h"
#include "server/replica/fence.h"
#include "storage/image/image_reader.h"
#include "storage/image/image_writer.h"
#include "storage/store.h"
#include "wal/wal.h"

namespace kvd::utl {
namespace {

using ::testing::HasSubstr;
using ::testing::StartsWith;

struct Outcome {
  int code;
  std::string out, err;
};

Outcome RunKvutl(const std::vector<std::string>& args) {
  std::ostringstream out, err;
  const int code = RunCommandLine(args, {out, err, nullptr});
  return {code, out.str(), err.str()};
}

class KvutlTest : public ::testing::Test {
 protected:
  KvutlTest() : dir_(std::filesystem::path(::testing::TempDir()) / "kvutl_test") {
    std::filesystem::remove_all(dir_);
    std::filesystem::create_directories(dir_);
    MakeMember();
  }
  ~KvutlTest() override {
    background_.Stop();
    std::filesystem::remove_all(dir_);
  }

  std::string In(const std::string& name) const { return dir_ / name; }

  // A member "m1" with some keys, of which the database has applied all but the last entry of the log, and a
  // backup.
  void MakeMember() {
    server::DiskOptions options = DiskOptionsFor(In("member1"), "");
    options.wal_segment_bytes = 1 << 20;
    server::MemberDisk disk(options, fs_, background_);
    absl::StatusOr<server::MemberDisk::State> state =
        disk.Create(0xa, 0xc, {{0xa, {"http://a:1"}, false, "m1", {}}});
    ASSERT_TRUE(state.ok()) << state.status();
    for (size_t i = 0; i < 20; ++i) {
      storage::ApplyBatch batch = state->store->BeginApply();
      EXPECT_TRUE(batch.Put({.key = i % 2 == 0 ? "a" : "b", .value = std::string(i * 1000, 'x')}).ok());
      if (i == 15) batch.DeleteRange({.key = "b"});
      if (i == 18) batch.Compact(9);
      batch.PutTable(storage::Table::kMembers, "b", R"({"id":11,"peerURLs":["http://old:1"],"name":"old"})");
      batch.PutTable(storage::Table::kLease, "12345678", "lease");
      batch.PutTable(storage::Table::kCluster, "clusterVersion", "3.7.0");
      batch.SetConfState(server::ConfStateToJson({.voters = {0xa}}));
      batch.Commit({.index = 1, .term = 1});
    }
    hash_ = state->store->HashKv(0);
    ASSERT_TRUE(server::WriteSnapshotFile(*state->store->OpenImage(), fs_, In("backup.db"),
                                          server::Checksum::kAppended)
                    .ok());
    const wal::HardState hard{.term = 1, .vote = 0, .commit = 1};
    ASSERT_TRUE(state->wal->Append(&hard, {{{.index = 2, .term = 1, .type = 0, .data = {}}}}).ok());
    ASSERT_TRUE(state->wal->Sync().ok());
  }

  // Opens a restored directory as a member does.
  server::MemberDisk::State Start(const std::string& data_dir) {
    options_ = DiskOptionsFor(data_dir, "");
    disk_ = std::make_unique<server::MemberDisk>(options_, fs_, background_);
    absl::StatusOr<server::MemberDisk::State> state = disk_->Open();
    EXPECT_TRUE(state.ok()) << state.status();
    return state.ok() ? *std::move(state) : server::MemberDisk::State();
  }

  // Expects one line and the exit code 1, and no new or changed file.
  void ExpectRefused(const std::vector<std::string>& args, const std::string& text) {
    const auto files = [this] {
      std::map<std::string, std::string> found;
      for (const auto& entry : std::filesystem::recursive_directory_iterator(dir_)) {
        std::ostringstream content;
        if (entry.is_regular_file()) content << std::ifstream(entry.path()).rdbuf();
        found[entry.path()] = content.str();
      }
      return found;
    };
    const auto before = files();
    const Outcome outcome = RunKvutl(args);
    EXPECT_EQ(outcome.code, 1);
    EXPECT_THAT(outcome.err, StartsWith("Error: "));
    EXPECT_THAT(outcome.err, HasSubstr(text));
    EXPECT_EQ(std::count(outcome.err.begin(), outcome.err.end(), '\n'), 1) << outcome.err;
    EXPECT_TRUE(before == files()) << text;
  }

  const std::filesystem::path dir_;
  base::FileSystem& fs_ = base::PosixFileSystem();
  base::ThreadExecutor background_{"background"};
  storage::HashResult hash_;
  server::DiskOptions options_;
  std::unique_ptr<server::MemberDisk> disk_;
};

const std::vector<std::string> kMembers = {"--name=n2", "--initial-cluster=n1=http://x:1,n2=http://y:1",
                                           "--initial-advertise-peer-urls=http://y:1"};

std::vector<std::string> With(std::vector<std::string> args, const std::vector<std::string>& more) {
  args.insert(args.end(), more.begin(), more.end());
  return args;
}

TEST_F(KvutlTest, Restore_MakesANewMemberWithAllData) {
  const Outcome outcome = RunKvutl(With(
      {"snapshot", "restore", In("backup.db"), "--data-dir", In("new/dir/"), "--bump-revision=0"}, kMembers));
  ASSERT_EQ(outcome.code, 0) << outcome.err;
  const server::MemberDisk::State state = Start(In("new/dir"));
  ASSERT_NE(state.store, nullptr);
  EXPECT_EQ(state.store->HashKv(0).hash, hash_.hash);
  EXPECT_EQ(state.store->current_revision(), hash_.current_revision);
  EXPECT_EQ(state.conf_state.voters.size(), 2u);
  std::string lease;
  EXPECT_TRUE(state.store->GetTable(storage::Table::kLease, "12345678", &lease));
  ASSERT_EQ(disk_->known_members().size(), 2u) << "the old members are gone";
  for (const server::Member& member : disk_->known_members()) {
    EXPECT_EQ(member.id == state.member_id, member.name == "n2");
  }
}

TEST_F(KvutlTest, Restore_RaisesTheRevisionUnlessToldOtherwise) {
  ASSERT_EQ(RunKvutl({"snapshot", "restore", In("backup.db"), "--data-dir", In("raised")}).code, 0);
  EXPECT_EQ(Start(In("raised")).store->compact_revision(), hash_.current_revision + 1'000'000'000);
  ASSERT_EQ(RunKvutl({"snapshot", "restore", In("backup.db"), "--data-dir", In("by-7"), "--bump-revision=7",
                      "--mark-compacted"})
                .code,
            0);
  EXPECT_EQ(Start(In("by-7")).store->current_revision(), hash_.current_revision + 7);
  EXPECT_EQ(RunKvutl({"snapshot", "restore", "x", "--bump-revision=7"}).code, 128);
  EXPECT_EQ(RunKvutl({"snapshot", "restore", "x", "--bump-revision=0", "--mark-compacted"}).err,
            "Error: --mark-compacted required if --revision-bump > 0\n");
}

TEST_F(KvutlTest, SecondRestore_BesideTheUsedDirectory_NamesARaiseThatWorks) {
  const std::vector<std::string> args = {"snapshot", "restore", In("backup.db"), "--data-dir", In("data")};
  ASSERT_EQ(RunKvutl(args).code, 0);
  std::filesystem::rename(In("data"), In("data.unused"));
  ASSERT_EQ(RunKvutl(args).code, 0) << "no member has run on the other directory";
  {
    // A write that only the log has, as after a crash.
    const server::MemberDisk::State state = Start(In("data"));
    const wal::HardState hard{.term = state.hard.term, .vote = 0, .commit = 2};
    ASSERT_TRUE(state.wal->Append(&hard, {{{.index = 2, .term = hard.term, .type = 0, .data = {}}}}).ok());
    ASSERT_TRUE(state.wal->Sync().ok());
  }
  disk_.reset();
  std::filesystem::rename(In("data"), In("data.old"));
  const int64_t used = hash_.current_revision + 1'000'000'001;
  ExpectRefused(args, "data.old has revisions up to " + std::to_string(used));

  const std::string error = RunKvutl(args).err;
  const size_t flag = error.find("--bump-revision=");
  ASSERT_NE(flag, std::string::npos) << error;
  ASSERT_EQ(RunKvutl(With(args, {error.substr(flag, error.find(' ', flag) - flag), "--mark-compacted"})).code,
            0);
  EXPECT_GT(Start(In("data")).store->compact_revision(), used);
  EXPECT_EQ(RunKvutl({"snapshot", "restore", In("backup.db"), "--data-dir", In("copy")}).code, 0);
}

TEST_F(KvutlTest, Restore_DropsFencesAndCorruptAlarms_AndKeepsTheRest) {
  using storage::Table;
  const std::string fence = server::EncodeLeaseKey(server::FenceOf(0xa));
  const std::string level = server::EncodeLeaseKey(server::LeaseOfApplyLevel(1));
  const std::string epoch = server::EncodeLeaseKey(server::LeaseOfGeneration(1));
  const std::string of_client = server::EncodeLeaseKey(0x80000001);
  const std::string corrupt = server::Alarms::Encode({0xa, server::AlarmType::kCorrupt});
  const std::string full = server::Alarms::Encode({0xa, server::AlarmType::kNoSpace});
  {
    const server::MemberDisk::State state = Start(In("member1"));
    storage::ApplyBatch batch = state.store->BeginApply();
    for (const std::string& lease : {fence, level, epoch, of_client})
      batch.PutTable(Table::kLease, lease, "x");
    for (const std::string& alarm : {corrupt, full}) batch.PutTable(Table::kAlarm, alarm, "");
    batch.Commit({.index = 2, .term = 1});
    ASSERT_TRUE(server::WriteSnapshotFile(*state.store->OpenImage(), fs_, In("fenced.db"),
                                          server::Checksum::kAppended)
                    .ok());
  }
  ASSERT_EQ(RunKvutl({"snapshot", "restore", In("fenced.db"), "--data-dir", In("new")}).code, 0);
  const server::MemberDisk::State state = Start(In("new"));
  std::string value;
  EXPECT_FALSE(state.store->GetTable(Table::kLease, fence, &value));
  EXPECT_FALSE(state.store->GetTable(Table::kAlarm, corrupt, &value));
  EXPECT_TRUE(state.store->GetTable(Table::kAlarm, full, &value));
  for (const std::string& lease : {level, epoch, of_client}) {
    EXPECT_TRUE(state.store->GetTable(Table::kLease, lease, &value));
  }
}

// The log does not pretend to hold the data.
TEST_F(KvutlTest, RestoredMemberWithoutItsDatabase_DoesNotStartEmpty) {
  ASSERT_EQ(RunKvutl({"snapshot", "restore", In("backup.db"), "--data-dir", In("new")}).code, 0);
  std::filesystem::remove_all(In("new/member/rocksdb"));
  server::MemberDisk disk(DiskOptionsFor(In("new"), ""), fs_, background_);
  EXPECT_FALSE(disk.Open().ok());
}

TEST_F(KvutlTest, Restore_WithALogOfItsOwn) {
  const std::vector<std::string> args = {"snapshot", "restore",   In("backup.db"), "--data-dir",
                                         In("new"),  "--wal-dir", In("logs/new")};
  ASSERT_EQ(RunKvutl(args).code, 0);
  server::MemberDisk disk(DiskOptionsFor(In("new"), In("logs/new")), fs_, background_);
  EXPECT_TRUE(disk.Open().ok());
  std::filesystem::remove_all(In("new"));
  ExpectRefused(args, "exists");
}

TEST_F(KvutlTest, BadBackups_AreRefusedAndLeaveNothing) {
  const auto restore = [&](const std::string& name, const std::vector<std::string>& more = {}) {
    return With({"snapshot", "restore", In(name), "--data-dir", In("a/new")}, more);
  };
  const auto copy_with = [&](const std::string& name, auto change) {
    std::filesystem::copy_file(In("backup.db"), In(name));
    std::fstream file(In(name), std::ios::in | std::ios::out | std::ios::binary);
    change(file);
  };
  const uint64_t size = std::filesystem::file_size(In("backup.db"));
  ExpectRefused(restore("none"), "No such file");
  copy_with("damaged", [](std::fstream& file) { file.seekp(9000) << "damaged"; });
  ExpectRefused(restore("damaged"), "expected sha256 [");
  copy_with("short", [](std::fstream&) {});
  std::filesystem::resize_file(In("short"), size / 2);
  ExpectRefused(restore("short"), "is cut off");
  ExpectRefused(restore("short", {"--skip-hash-check"}), "is cut off");
  copy_with("unhashed", [](std::fstream&) {});
  std::filesystem::resize_file(In("unhashed"), size - 32);
  ExpectRefused(restore("unhashed"), "snapshot missing hash but --skip-hash-check=false");
  copy_with("text", [](std::fstream&) {});
  std::ofstream(In("text")) << "not a database";
  ExpectRefused(restore("text"), "is not an etcd database");

  const auto database = [&](const std::string& name, const std::string& bucket, const std::string& version) {
    auto file = *fs_.Open(In(name), base::FileSystem::Mode::kCreate);
    storage::image::ImageWriter writer(*file);
    EXPECT_TRUE(writer.BeginBucket(bucket).ok());
    EXPECT_TRUE(writer.BeginBucket("meta").ok());
    EXPECT_TRUE(writer.Put("storageVersion", version).ok());
    EXPECT_TRUE(writer.Finish().ok());
  };
  database("foreign", "a", "");
  ExpectRefused(restore("foreign", {"--skip-hash-check"}), "not one of etcd or kvd");
  database("future", "key", "3.9.0");
  ExpectRefused(restore("future", {"--skip-hash-check"}), "a cluster of version 3.9.0");
  ExpectRefused({"snapshot", "restore", In("backup.db"), "--data-dir", In("member1")}, "not empty");
  ExpectRefused({"snapshot", "restore", In("backup.db"), "--name=x"}, "couldn't find local name \"x\"");
  for (const char* command : {"status", "restore"})
    ExpectRefused({"snapshot", command, In("text")}, "not an etcd");
}

TEST_F(KvutlTest, InterruptedRestore_LeavesNothing) {
  Interrupted() = true;
  const Outcome outcome = RunKvutl({"snapshot", "restore", In("backup.db"), "--data-dir", In("new")});
  Interrupted() = false;
  EXPECT_EQ(outcome.code, 5);
  EXPECT_FALSE(std::filesystem::exists(In("new")));
}

TEST_F(KvutlTest, HashKv_OfBackupsAndDirectories) {
  const std::string expected =
      absl::StrCat(hash_.hash, ", ", hash_.hash_revision, ", ", hash_.compact_revision, "\n");
  EXPECT_EQ(RunKvutl({"hashkv", In("backup.db")}).out, expected);
  EXPECT_EQ(RunKvutl({"hashkv", In("member1")}).out, expected);
  const std::string at_12 = RunKvutl({"hashkv", In("member1"), "--rev=12", "-w", "json"}).out;
  EXPECT_THAT(at_12, HasSubstr("\"hashRevision\":12"));
  EXPECT_EQ(RunKvutl({"hashkv", In("backup.db"), "--rev=12", "-w", "json"}).out, at_12);
  ExpectRefused({"hashkv", In("backup.db"), "--rev=2"}, "mvcc: required revision has been compacted");
  ExpectRefused({"hashkv", In("backup.db"), "--rev=1000"}, "mvcc: required revision is a future revision");
  EXPECT_EQ(RunKvutl({"hashkv", In("backup.db"), "-w", "protobuf"}).code, 4);
}

TEST_F(KvutlTest, Check_FindsWhatIsDamaged) {
  const Outcome intact = RunKvutl({"check", In("member1")});
  EXPECT_EQ(intact.code, 0) << intact.err;
  EXPECT_THAT(intact.out, HasSubstr("1 entries to apply"));
  EXPECT_THAT(intact.out, HasSubstr("image: a backup has the same HashKV"));
  for (const auto& file : std::filesystem::directory_iterator(In("member1/member/wal"))) {
    if (file.path().extension() != ".wal") continue;
    std::fstream(file.path(), std::ios::in | std::ios::out | std::ios::binary).seekp(100) << "damaged";
  }
  const Outcome damaged = RunKvutl({"check", In("member1")});
  EXPECT_EQ(damaged.code, 1);
  EXPECT_THAT(damaged.err, HasSubstr("is damaged at offset"));
  EXPECT_THAT(damaged.err, HasSubstr("kvutl salvage"));
  EXPECT_EQ(RunKvutl({"check", In("none")}).code, 1);
}

TEST_F(KvutlTest, Export_RefusesTheLogOfAnotherMember) {
  {
    server::MemberDisk other(DiskOptionsFor(In("other"), ""), fs_, background_);
    ASSERT_TRUE(other.Create(0xb, 0xd, {{0xb, {"http://b:1"}, false, "m2", {}}}).ok());
  }
  const Outcome got =
      RunKvutl({"export", In("member1"), "--wal-dir", In("other/member/wal"), "--to-etcd", In("etcd")});
  EXPECT_EQ(got.code, 1);
  EXPECT_THAT(got.err, HasSubstr("the log in " + In("other/member/wal")));
  EXPECT_FALSE(*fs_.Exists(In("etcd")));
}

TEST_F(KvutlTest, Export_KeepsTheLogAndTheIds) {
  ASSERT_EQ(RunKvutl({"export", In("member1"), "--to-etcd", In("etcd")}).code, 0);
  const auto markers = wal::Wal::ReadSnapshotMarkers(fs_, In("etcd/member/wal"));
  ASSERT_TRUE(markers.ok()) << markers.status();
  ASSERT_EQ(markers->back().index, 1u);
  const auto log = wal::Wal::Read(fs_, In("etcd/member/wal"), markers->back());
  ASSERT_TRUE(log.ok()) << log.status();
  ASSERT_EQ(log->entries.size(), 1u);
  EXPECT_EQ(log->entries[0].index, 2u);
  EXPECT_EQ(log->metadata, server::EncodeLogMetadata(0xa, 0xc));
  EXPECT_THAT(RunKvutl({"hashkv", In("etcd")}).out, StartsWith(absl::StrCat(hash_.hash, ", ")));
  EXPECT_THAT(RunKvutl({"export", In("member1"), "--to-etcd", In("etcd")}).err, HasSubstr("not empty"));
  EXPECT_THAT(RunKvutl({"export", In("member1")}).err, HasSubstr("required flag(s) \"to-etcd\" not set"));
}

TEST_F(KvutlTest, Restore_RaiseThatLeavesNoRevisions_IsRefused) {
  ExpectRefused({"snapshot", "restore", In("backup.db"), "--data-dir", In("new"), "--mark-compacted",
                 "--bump-revision=" + std::to_string(INT64_MAX - 100)},
                "cannot be raised");
}

TEST_F(KvutlTest, DefragAndMigrate) {
  EXPECT_EQ(RunKvutl({"defrag", "--data-dir", In("member1")}).code, 0);
  EXPECT_THAT(RunKvutl({"defrag", "--data-dir", In("none")}).err,
              StartsWith("Error: Failed to defragment etcd data["));
  EXPECT_EQ(RunKvutl({"migrate", "--data-dir", In("member1"), "--target-version=3"}).err,
            "Error: wrong target version format, expected \"X.Y\", got \"3\"\n");
  EXPECT_EQ(RunKvutl({"migrate", "--data-dir", In("member1"), "--target-version=3.4"}).code, 128);
  ExpectRefused({"migrate", "--data-dir", In("member1"), "--target-version=3.6"}, "kvutl export");
}

TEST_F(KvutlTest, Defrag_EtcdWaitsForTheOldFile_CannotUseIt) {
  ASSERT_EQ(RunKvutl({"export", In("member1"), "--to-etcd", In("etcd")}).code, 0);
  const std::string db = In("etcd/member/snap/db");
  const auto is_database = [](const base::File& file) {
    return storage::image::ImageReader::Open(file).ok();
  };
  const auto open = [this](const std::string& path) {
    return *fs_.Open(path, base::FileSystem::Mode::kRead);
  };
  std::filesystem::rename(db, In("elsewhere"));
  std::filesystem::create_symlink(In("elsewhere"), db);
  const std::unique_ptr<base::File> opened_before = open(db);
  EXPECT_EQ(RunKvutl({"defrag", "--data-dir", In("etcd"), "--wal-dir", In("log")}).code, ctl::kExitBadArgs);
  ASSERT_TRUE(is_database(*opened_before));
  EXPECT_EQ(RunKvutl({"defrag", "--data-dir", In("etcd")}).code, 0);
  EXPECT_FALSE(is_database(*opened_before));
  EXPECT_TRUE(is_database(*open(db)));
  EXPECT_TRUE(std::filesystem::is_symlink(db));

  std::filesystem::create_hard_link(In("elsewhere"), In("kept"));
  EXPECT_EQ(RunKvutl({"defrag", "--data-dir", In("etcd")}).code, 0);
  EXPECT_TRUE(is_database(*open(In("kept"))));
}

TEST(KvutlCommandLine, VersionAndHelp) {
  EXPECT_THAT(RunKvutl({"version"}).out,
              StartsWith("etcdutl version: 3.7.4\nAPI version: 3.7\nkvutl version: "));
  EXPECT_THAT(RunKvutl({}).out, HasSubstr("snapshot restore"));
  EXPECT_THAT(RunKvutl({"snapshot", "restore", "-h"}).out, HasSubstr("--mark-compacted"));
  EXPECT_EQ(RunKvutl({"bogus"}).code, 1);
  EXPECT_EQ(RunKvutl({"snapshot", "restore"}).code, 128);
  EXPECT_EQ(RunKvutl({"snapshot", "restore", "a", "--bogus"}).code, 1);
  EXPECT_THAT(RunKvutl({"__complete", "snapshot", "restore", "--ini"}).out,
              StartsWith("--initial-cluster\t"));
}

}  // namespace
}  // namespace kvd::utl
