// A member that starts on the data directory of an etcd: what it takes from the database, the log and the *.snap files,
// what it refuses, and that it can end at any disk operation.
#include "server/disk/etcd_directory.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "base/log.h"
#include "crash_machine.h"
#include "etcd_files.h"
#include "etcdserverpb/etcdserver.pb.h"
#include "raft/memory_log.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

using raft::ConfChangeType;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

constexpr raft::Term kTerm = 2;
constexpr char kDatabase[] = "/data/member/snap/db";
constexpr char kBefore[] = "/data/member/etcd-before/db";
const Member kA{0xa, {"http://a:1"}, false, "m1", {}};
const Member kB{0xb, {"http://b:1"}, false, "m2", {}};
const Member kC{0xc, {"http://c:1"}, false, "m3", {}};

std::vector<raft::Entry> Plain(raft::Index from, raft::Index to) {
  std::vector<raft::Entry> entries;
  for (raft::Index i = from; i <= to; ++i) entries.push_back({kTerm, i, raft::EntryType::kNormal, {}});
  return entries;
}

class EtcdDirectoryTest : public ::testing::Test {
 protected:
  EtcdDirectoryTest() { base::SetLogLevel(base::LogLevel::kFatal); }
  ~EtcdDirectoryTest() override { base::SetLogLevel(base::LogLevel::kInfo); }

  void Write(const std::string& name, const std::string& bytes, Machine* machine = nullptr) {
    base::MemFileSystem& fs = (machine == nullptr ? machine_ : *machine).fs();
    ASSERT_TRUE(fs.CreateDirs("/data/member/snap").ok());
    ASSERT_TRUE(base::WriteFileAtomically(fs, "/data/member/snap/" + name, bytes).ok());
  }
  // A log with a marker, if it is not null, and the entries behind it.
  void WriteLog(const std::vector<raft::Entry>& entries, const wal::SnapshotMarker* marker = nullptr,
                Machine* machine = nullptr) {
    base::MemFileSystem& fs = (machine == nullptr ? machine_ : *machine).fs();
    absl::StatusOr<std::unique_ptr<wal::Wal>> log =
        wal::Wal::Create(fs, "/data/member/wal", EncodeLogMetadata(kA.id, 0xcc), {.segment_bytes = 16384});
    ASSERT_TRUE(log.ok()) << log.status();
    const raft::Index last = entries.empty() ? marker->index : entries.back().index;
    const wal::HardState hard{kTerm, 0, last};
    if (marker != nullptr) {
      ASSERT_TRUE((*log)->SaveSnapshot(*marker).ok());
    }
    ASSERT_TRUE((*log)->Append(&hard, ToWal(entries)).ok());
    ASSERT_TRUE((*log)->Sync().ok());
  }
  // The first entries of a cluster of kA and kB, and others up to `last`.
  static std::vector<raft::Entry> WholeLog(raft::Index last) {
    std::vector<raft::Entry> entries = {EtcdChange(1, 1, ConfChangeType::kAddNode, kA),
                                        EtcdChange(2, 1, ConfChangeType::kAddNode, kB)};
    for (raft::Entry& entry : Plain(3, last)) entries.push_back(std::move(entry));
    return entries;
  }
  void Refuses(absl::StatusCode code, const std::string& text) {
    const std::string before = Content();
    MemberDisk disk = machine_.Disk();
    const absl::Status status = disk.Open().status();
    EXPECT_EQ(status.code(), code) << status;
    EXPECT_THAT(std::string(status.message()), HasSubstr(text));
    EXPECT_TRUE(Content() == before) << "files have changed";
  }
  std::string Content() {
    std::string out;
    for (const std::string dir : {"/data/member", "/data/member/snap", "/data/member/wal"}) {
      for (const std::string& name : machine_.fs().List(dir).value_or(std::vector<std::string>())) {
        absl::StrAppend(&out, name, " ",
                        base::ReadFile(machine_.fs(), base::JoinPath(dir, name)).value_or("directory"), "\n");
      }
    }
    return out;
  }
  // What the member starts with, after the takeover and again after its next start.
  void Starts(const std::function<void(const MemberDisk::State&)>& check) {
    for (int start = 0; start < 2; ++start) {
      MemberDisk disk = machine_.Disk();
      absl::StatusOr<MemberDisk::State> state = disk.Open();
      ASSERT_TRUE(state.ok()) << state.status();
      check(*state);
      ASSERT_TRUE(disk.MoveEtcdFilesAway().ok());
      EXPECT_FALSE(*machine_.fs().Exists(kDatabase));
    }
  }
  static std::vector<std::string> MemberRows(const MemberDisk::State& state) {
    std::vector<std::string> rows;
    state.store->ForEachInTable(storage::Table::kMembers,
                                [&](std::string_view, std::string_view value) { rows.emplace_back(value); });
    return rows;
  }

  Machine machine_{1};
};

TEST_F(EtcdDirectoryTest, Takeover_GoesOnBehindTheAppliedIndex) {
  Write("db", EtcdDatabase{.members = {kA, kB}}.Bytes());
  WriteLog(WholeLog(15));
  Starts([](const MemberDisk::State& state) {
    EXPECT_EQ(state.member_id, kA.id);
    EXPECT_EQ(state.store->applied().index, 10u);
    EXPECT_EQ(state.store->applied().term, 2u);
    EXPECT_EQ(state.store->current_revision(), 20);
    EXPECT_EQ(state.store->live_keys(), 19);
    EXPECT_EQ(state.log->LastIndex(), 15u);
    EXPECT_EQ(state.hard.commit, 15u);
    EXPECT_EQ(state.conf_state.voters, (std::vector<raft::NodeId>{kA.id, kB.id}));
  });
}

// As after etcdctl snapshot restore of 3.4: the database has the members of the old cluster, and no term.
TEST_F(EtcdDirectoryTest, MembersOfTheOldCluster_AreReplacedByThoseOfTheSnapFile) {
  const raft::SnapshotMeta at{2, 1, {.voters = {kA.id, kB.id}}};
  Write("db", EtcdDatabase{.index = 2, .term = 0, .members = {kC}, .removed = {0xd}}.Bytes());
  Write(EtcdMembersFileName(at), EtcdMembersFile(at, {kA, kB}));
  const wal::SnapshotMarker marker{2, 1, ""};
  WriteLog({}, &marker);
  Starts([](const MemberDisk::State& state) {
    EXPECT_EQ(state.store->applied().index, 2u);
    EXPECT_EQ(state.store->applied().term, 1u);
    EXPECT_EQ(state.conf_state.voters, (std::vector<raft::NodeId>{kA.id, kB.id}));
    EXPECT_THAT(MemberRows(state), ElementsAre(MemberToJson(kA), MemberToJson(kB)));
  });
}

// The log decides which members there are: a learner that was promoted, a member whose addition was refused, one that
// was removed, and one whose row was never deleted.
TEST_F(EtcdDirectoryTest, Membership_IsThatOfTheLog) {
  Member learner = kC;
  learner.is_learner = true;
  const Member refused{0xd, {"http://a:1"}, false, "", {}};
  const Member stale{0xe, {"http://e:1"}, false, "m5", {}};
  std::vector<raft::Entry> entries = WholeLog(4);
  entries.push_back(EtcdChange(5, kTerm, ConfChangeType::kAddLearnerNode, learner));
  entries.push_back(EtcdChange(6, kTerm, ConfChangeType::kAddNode, refused));
  entries.push_back(EtcdChange(7, kTerm, ConfChangeType::kAddNode, learner, /*is_promote=*/true));
  entries.push_back(EtcdChange(8, kTerm, ConfChangeType::kRemoveNode, kB));
  for (raft::Entry& entry : Plain(9, 12)) entries.push_back(std::move(entry));
  Write("db", EtcdDatabase{.members = {kA, learner, stale}, .removed = {kB.id}}.Bytes());
  WriteLog(entries);
  Starts([](const MemberDisk::State& state) {
    EXPECT_EQ(state.conf_state, (raft::ConfState{.voters = {kA.id, kC.id}}));
    EXPECT_THAT(MemberRows(state), ElementsAre(MemberToJson(kA), MemberToJson(kC)));
    std::string value;
    EXPECT_TRUE(state.store->GetTable(storage::Table::kMembersRemoved, "b", &value));
  });
}

// etcd 3.5.16 writes a row when it adds the member, and never again.
TEST_F(EtcdDirectoryTest, RowsThatWereNeverUpdated_AreReplacedByTheSnapFileAndTheLog) {
  const Member first{kA.id, kA.peer_urls, false, "m1", {"http://a:2"}};
  const Member moved{kB.id, {"http://b:3"}, false, "m2", {"http://b:2"}};
  const Member added{kC.id, kC.peer_urls, true, "", {}};
  const Member grown{kC.id, kC.peer_urls, false, "m3", {"http://c:2"}};
  etcdserverpb::Request publish;
  publish.set_id(1);
  publish.set_method("PUT");
  publish.set_path("/0/members/" + base::HexId(kC.id) + "/attributes");
  publish.set_val(MemberAttributesToJson({grown.name, grown.client_urls}));
  const raft::SnapshotMeta at{4, kTerm, {.voters = {kA.id, kB.id}}};
  Write(EtcdMembersFileName(at),
        EtcdMembersFile(at, {first, {kB.id, kB.peer_urls, false, "m2", moved.client_urls}}));
  Write("db", EtcdDatabase{.members = {kA, kB, added}}.Bytes());
  const wal::SnapshotMarker marker{4, kTerm, EncodeConfState(at.conf_state)};
  WriteLog({EtcdChange(5, kTerm, ConfChangeType::kAddLearnerNode, added),
            {kTerm, 6, raft::EntryType::kNormal, base::SharedBytes(publish.SerializeAsString())},
            EtcdChange(7, kTerm, ConfChangeType::kAddNode, added, /*is_promote=*/true),
            EtcdChange(8, kTerm, ConfChangeType::kUpdateNode, {kB.id, moved.peer_urls, false, "", {}}),
            // etcd has refused the first of these, and has not applied the second yet.
            EtcdChange(9, kTerm, ConfChangeType::kUpdateNode, {kA.id, kC.peer_urls, false, "", {}}),
            Plain(10, 10).front(),
            EtcdChange(11, kTerm, ConfChangeType::kUpdateNode, {kA.id, {"http://a:9"}, false, "", {}})},
           &marker);
  Starts([&](const MemberDisk::State& state) {
    EXPECT_THAT(MemberRows(state),
                ElementsAre(MemberToJson(first), MemberToJson(moved), MemberToJson(grown)));
  });
}

// etcd was stopped after it had received a database, and before it used it.
TEST_F(EtcdDirectoryTest, ReceivedDatabase_ReplacesAnOlderOne) {
  Write("db", EtcdDatabase{.index = 3, .members = {kA, kB}, .revision = 4}.Bytes());
  Write("000000000000000a.snap.db", EtcdDatabase{.members = {kA, kB}}.Bytes());
  const wal::SnapshotMarker marker{10, kTerm, EncodeConfState({.voters = {kA.id, kB.id}})};
  WriteLog(Plain(11, 12), &marker);
  Starts([](const MemberDisk::State& state) {
    EXPECT_EQ(state.store->applied().index, 10u);
    EXPECT_EQ(state.store->current_revision(), 20);
    EXPECT_EQ(state.log->LastIndex(), 12u);
  });
  EXPECT_TRUE(*machine_.fs().Exists("/data/member/etcd-before/000000000000000a.snap.db"));
}

// etcd writes the effects of an entry while it writes the entry.
TEST_F(EtcdDirectoryTest, DatabaseAheadOfTheLog_IsUsed) {
  Write("db", EtcdDatabase{.members = {kA, kB}}.Bytes());
  WriteLog(WholeLog(8));
  Starts([](const MemberDisk::State& state) {
    EXPECT_EQ(state.store->applied().index, 10u);
    EXPECT_EQ(state.log->FirstIndex(), 11u);
    EXPECT_EQ(state.log->LastIndex(), 10u);
    EXPECT_EQ(state.hard.commit, 10u);
  });
}

TEST_F(EtcdDirectoryTest, EtcdThatHasRunSince_IsTakenOverAgain) {
  Write("db", EtcdDatabase{.members = {kA, kB}}.Bytes());
  WriteLog(WholeLog(15));
  Starts([](const MemberDisk::State&) {});
  Write("db", EtcdDatabase{.index = 14, .members = {kA, kB}, .revision = 24}.Bytes());
  Starts([](const MemberDisk::State& state) {
    EXPECT_EQ(state.store->applied().index, 14u);
    EXPECT_EQ(state.store->current_revision(), 24);
  });
  EXPECT_TRUE(*machine_.fs().Exists(kBefore));
  EXPECT_TRUE(*machine_.fs().Exists("/data/member/etcd-before-2/db"));
}

TEST_F(EtcdDirectoryTest, BadFiles_AreRefused_AndNothingChanges) {
  const auto failed_precondition = absl::StatusCode::kFailedPrecondition;
  WriteLog(WholeLog(15));
  Write("db", EtcdDatabase{.storage_version = "3.8.0", .members = {kA, kB}}.Bytes());
  Refuses(failed_precondition, "is that of etcd 3.8.0");
  Write("db", EtcdDatabase{.members = {kC}}.Bytes());
  Refuses(failed_precondition, "it is the database of another cluster");
  Write("db", EtcdDatabase{.index = 20, .term = 7, .members = {kA, kB}}.Bytes());
  Refuses(failed_precondition, "the database holds the entries up to 20, and the log ends at 15");
  Write("db", EtcdDatabase{.term = 7, .members = {kA, kB}}.Bytes());
  Refuses(failed_precondition, "entry 10 is of term 7 in the database, and of 2 in the log");
  const std::string good = EtcdDatabase{.members = {kA, kB}}.Bytes();
  Write("db", good.substr(0, good.size() / 2));
  Refuses(absl::StatusCode::kDataLoss, "is cut off");
  Write("db", "something else");
  Refuses(absl::StatusCode::kDataLoss, "is not an etcd database");
  Write("db", good);
  machine_.fs().SetCapacity(1 << 20);  // less than what stays free for the log
  Refuses(absl::StatusCode::kResourceExhausted, "not enough space on the disk");
}

// Additions of one URL within a second have the same ID.
TEST_F(EtcdDirectoryTest, RefusedChangesOfAKnownId_HaveNoEffect) {
  const auto member = [](uint64_t id, bool is_learner) {
    return Member{id, {absl::StrCat("http://m:", id)}, is_learner, "", {}};
  };
  std::vector<raft::Entry> entries = WholeLog(3);
  const auto log = [&](ConfChangeType type, const Member& changed, bool is_promote = false) {
    entries.push_back(EtcdChange(entries.back().index + 1, kTerm, type, changed, is_promote));
  };
  const Member moved{kB.id, member(1, false).peer_urls, false, kB.name, {}};
  log(ConfChangeType::kAddLearnerNode, member(1, true));
  log(ConfChangeType::kRemoveNode, member(1, true));
  log(ConfChangeType::kAddNode, member(1, false));                      // refused: removed
  log(ConfChangeType::kAddNode, member(1, true), /*is_promote=*/true);  // likewise
  log(ConfChangeType::kUpdateNode, moved);
  log(ConfChangeType::kAddNode, member(2, false));
  log(ConfChangeType::kAddLearnerNode, member(2, true));  // refused: exists
  log(ConfChangeType::kAddLearnerNode, member(3, true));
  log(ConfChangeType::kAddNode, member(3, false));        // refused: exists
  log(ConfChangeType::kAddLearnerNode, member(4, true));  // refused: too many learners
  log(ConfChangeType::kAddNode, member(4, false));
  const std::vector<Member> members = {member(2, false), member(3, true), member(4, false), kA, moved};
  Write("db", EtcdDatabase{.index = entries.back().index, .members = members, .removed = {1}}.Bytes());
  WriteLog(entries);
  Starts([&](const MemberDisk::State& state) {
    EXPECT_EQ(state.conf_state.voters, (std::vector<raft::NodeId>{2, 4, kA.id, kB.id}));
    EXPECT_EQ(state.conf_state.learners, (std::vector<raft::NodeId>{3}));
    EXPECT_EQ(MemberRows(state).back(), MemberToJson(moved));
  });
}

TEST_F(EtcdDirectoryTest, SnapFilesCannotBeListedOrRead_IsAnError) {
  using Op = base::MemFileSystem::Op;
  const raft::SnapshotMeta older{2, 1, {.voters = {kA.id, kB.id}}};
  Write("db", EtcdDatabase{.members = {kA, kB}}.Bytes());
  Write(EtcdMembersFileName(older), EtcdMembersFile(older, {kA, kB}));
  const wal::SnapshotMarker marker{4, kTerm, EncodeConfState(older.conf_state)};
  WriteLog(Plain(5, 12), &marker);
  const DiskOptions options = machine_.Disk().options();
  for (const Op failing : {Op::kList, Op::kRead}) {
    machine_.fs().SetFaultHook([failing](Op op, const std::string& path) {
      return op == failing && path.ends_with("snap") ? absl::InternalError("I/O error") : absl::OkStatus();
    });
    for (const bool has_log : {false, true})
      EXPECT_TRUE(absl::IsInternal(ReadEtcdState(machine_.fs(), options, kDatabase, has_log).status()));
  }
}

TEST_F(EtcdDirectoryTest, LogLost_IsReported_AndForceNewClusterGoesOn) {
  Write("db", EtcdDatabase{.members = {kA, kB}}.Bytes());
  MemberDisk disk = machine_.Disk(kA.name);
  const absl::Status lost = disk.CheckLogNotLost();
  EXPECT_EQ(lost.code(), absl::StatusCode::kDataLoss);
  EXPECT_THAT(disk.known_members(), ElementsAre(kA, kB));
  EXPECT_TRUE(*disk.HasState());
  absl::StatusOr<MemberDisk::State> state = disk.Open();
  ASSERT_TRUE(state.ok()) << state.status();
  EXPECT_EQ(state->store->current_revision(), 20);
  EXPECT_EQ(state->member_id, kA.id);
}

// The log seems to reach back to the first entry, but the data of the backup are not in it.
TEST_F(EtcdDirectoryTest, LostDatabase_OfARestoredBackup_IsNotBuiltFromTheLog) {
  WriteLog(WholeLog(2));
  {
    absl::StatusOr<wal::Wal::Opened> log =
        wal::Wal::Open(machine_.fs(), "/data/member/wal", {}, {.segment_bytes = 16384});
    ASSERT_TRUE(log.ok()) << log.status();
    ASSERT_TRUE(log->wal->SaveSnapshot({2, 1, EncodeConfState({.voters = {kA.id, kB.id}})}).ok());
    const wal::HardState hard{kTerm, 0, 8};
    ASSERT_TRUE(log->wal->Append(&hard, ToWal(Plain(3, 8))).ok());
    ASSERT_TRUE(log->wal->Sync().ok());
  }
  MemberDisk disk = machine_.Disk();
  const absl::Status status = disk.Open().status();
  EXPECT_EQ(status.code(), absl::StatusCode::kDataLoss) << status;
  EXPECT_THAT(std::string(status.message()), HasSubstr("begins with a backup"));

  // A copy whose table files are incomplete opens as an empty database.
  base::FileSystem& fs = machine_.fs();
  const std::string synced = "/data/member/wal/synced";
  ASSERT_TRUE(base::WriteFileAtomically(fs, synced, base::ReadFile(fs, synced).value_or("")).ok());
  ASSERT_TRUE(fs.CreateDirs("/data/member/rocksdb").ok());
  ASSERT_TRUE(base::WriteFileAtomically(fs, "/data/member/rocksdb/ACTIVE", "1").ok());
  EXPECT_THAT(std::string(machine_.Disk().Open().status().message()), HasSubstr("begins with a backup"));
}

// The process ends at operation `first` of the takeover, and at operation `second` of the start after it.
TEST_F(EtcdDirectoryTest, FailureAtAnyOperation_LeavesAMemberThatStarts) {
  const std::string bytes = EtcdDatabase{.members = {kA, kB}}.Bytes();
  const auto run = [&](const Failure& how, uint64_t first, uint64_t second) {
    SCOPED_TRACE(absl::StrCat("power loss ", how.power_loss, ", keeps ", how.keeps.keep_write, ", operation ",
                              first, ", then ", second));
    Machine machine(first * 1000 + second);
    Write("db", bytes, &machine);
    WriteLog(WholeLog(15), nullptr, &machine);
    const auto start = [&] {
      MemberDisk disk = machine.Disk();
      absl::Status started = disk.Open().status();
      return started.ok() ? disk.MoveEtcdFilesAway() : started;
    };
    bool failed = false;
    for (uint64_t at : {first, second}) {
      if (at == 0) continue;
      machine.FailAt(at, how);
      const absl::Status status = start();
      EXPECT_TRUE(status.ok() || machine.failed()) << status;
      failed = machine.Recover();
      const std::string path = machine.fs().Exists(kDatabase).value_or(false) ? kDatabase : kBefore;
      EXPECT_TRUE(base::ReadFile(machine.fs(), path).value_or("") == bytes) << path;
    }
    for (int again = 0; again < 2; ++again) {
      MemberDisk disk = machine.Disk();
      absl::StatusOr<MemberDisk::State> state = disk.Open();
      EXPECT_TRUE(state.ok()) << state.status();
      if (!state.ok()) return false;
      EXPECT_EQ(state->store->applied().index, 10u);
      EXPECT_EQ(state->store->current_revision(), 20);
      EXPECT_EQ(state->log->LastIndex(), 15u);
      EXPECT_TRUE(disk.MoveEtcdFilesAway().ok());
    }
    EXPECT_TRUE(base::ReadFile(machine.fs(), kBefore).value_or("") == bytes);
    return failed && !HasFailure();
  };
  const Failure nothing_unsynced{.keeps = {0, 0, 0}};
  const Failure some{.keeps = {0.5, 0.25, 0.5}};
  const Failure killed{.power_loss = false};
  uint64_t runs = 0;
  for (const Failure& how : {nothing_unsynced, some, killed}) {
    for (uint64_t first = 1; run(how, first, 0); ++first) {
      for (uint64_t second = 1; run(how, first, second); ++second) ++runs;
    }
    if (HasFailure()) return;
  }
  EXPECT_GT(runs, 100u);
}

}  // namespace
}  // namespace kvd::server
