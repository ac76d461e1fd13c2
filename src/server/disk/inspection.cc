#include "server/disk/inspection.h"

#include <algorithm>
#include <utility>

#include "base/cause.h"
#include "base/io_error.h"
#include "base/log.h"
#include "base/strings.h"
#include "server/disk/conf_state_codec.h"
#include "server/disk/log_membership.h"
#include "server/disk/log_records.h"
#include "server/disk/log_start.h"
#include "server/disk/repair_record.h"
#include "server/membership/member_files.h"
#include "storage/engine/empty_engine.h"

namespace kvd::server {
namespace {

using Source = MemberDisk::Source;

constexpr raft::Term kRestoredTerm(1);  // of kvutl and of etcdutl

// Whether the member started with a restored backup. `etcdutl snapshot restore` puts a marker right behind
// the entries that add the members. A running member puts none there.
bool BeginsWithABackup(const wal::Contents& log) {
  const auto other = std::find_if(log.entries.begin(), log.entries.end(), [](const wal::Entry& entry) {
    return entry.type != static_cast<int32_t>(raft::EntryType::kConfChange);
  });
  const auto members = raft::Index(static_cast<uint64_t>(other - log.entries.begin()));
  return std::any_of(log.snapshots.begin(), log.snapshots.end(), [&](const wal::SnapshotMarker& marker) {
    return marker.index > 0 && marker.index <= members;
  });
}

// Whether the log has nothing after the marker with which a restore ends.
bool IsAsRestored(base::FileSystem& fs, const std::string& wal_dir, raft::Index restored) {
  const absl::StatusOr<std::vector<wal::SnapshotMarker>> markers = wal::Wal::ReadSnapshotMarkers(fs, wal_dir);
  if (!markers.ok() || markers->empty() || markers->back().index != restored) return false;
  const absl::StatusOr<wal::Contents> log = wal::Wal::Read(fs, wal_dir, markers->back());
  return log.ok() && log->entries.empty() && markers->back().term == kRestoredTerm;
}

// The newest marker up to this index; null if there is none.
const wal::SnapshotMarker* NewestUpTo(uint64_t index, const std::vector<wal::SnapshotMarker>& markers) {
  const auto found =
      std::find_if(markers.rbegin(), markers.rend(),
                   [index](const wal::SnapshotMarker& marker) { return marker.index <= index; });
  return found == markers.rend() ? nullptr : &*found;
}

absl::Status NoTakeover(const DiskOptions& options, const absl::Status& why) {
  return base::Prefixed(
      base::StrCat("the data of etcd in ", options.member_dir, " cannot be converted, and are unchanged: "),
      why);
}

}  // namespace

Inspection::~Inspection() {
  found_.store.reset();
  if (found_.snapshot.has_value()) parts_.received.Forget(*found_.snapshot);
  if (built_.has_value()) built_->Remove();
}

absl::Status Inspection::Lock() {
  const DiskOptions& options = parts_.options;
  // Taking the lock would create its file.
  const absl::StatusOr<bool> has_lock = parts_.fs.Exists(base::JoinPath(options.wal_dir, "lock"));
  if (!has_lock.ok()) return has_lock.status();
  if (*has_lock) {
    absl::StatusOr<std::unique_ptr<base::FileLock>> lock = LockLog(parts_.fs, options.wal_dir);
    if (!lock.ok()) return lock.status();
    found_.log_lock = *std::move(lock);
  }
  if (absl::Status held = HoldLog(parts_.fs, options); !held.ok()) return held;
  absl::StatusOr<std::string> path = FindEtcdDatabase(parts_.fs, options);
  if (!path.ok() || path->empty()) return path.status();
  etcd_database_ = *std::move(path);
  absl::StatusOr<std::unique_ptr<base::FileLock>> lock = LockEtcdDatabase(parts_.fs, etcd_database_);
  if (!lock.ok()) return lock.status();
  found_.etcd_lock = *std::move(lock);
  return absl::OkStatus();
}

absl::Status Inspection::Run(bool salvage) {
  const DiskOptions& options = parts_.options;
  if (absl::Status locked = Lock(); !locked.ok()) return locked;
  absl::StatusOr<std::optional<DataVersion>> version = ReadDataVersion(parts_.fs, options.member_dir);
  if (!version.ok()) return version.status();
  found_.version = *std::move(version);
  const absl::StatusOr<bool> has_log = wal::Wal::Exists(parts_.fs, options.wal_dir);
  if (!has_log.ok()) return has_log.status();
  found_.has_log = *has_log;
  const absl::StatusOr<bool> has_database = parts_.databases.FindActive();
  if (!has_database.ok()) return has_database.status();
  found_.has_database = *has_database;
  // `cp -r` of a running member copies the log and the database at different times. Either may be ahead then.
  const absl::StatusOr<bool> is_copy = wal::Wal::IsCopy(parts_.fs, options.wal_dir);
  if (!is_copy.ok()) return is_copy.status();
  is_copy_ = *is_copy;
  parts_.databases.SetIsCopy(is_copy_);

  if (!found_.has_database && etcd_database_.empty()) return found_.unusable = ReadWholeLog();
  absl::Status usable = found_.unusable = FindDatabase();
  if (usable.ok()) usable = CheckLogOfRestore();
  return usable.ok() && found_.has_log ? ReadLog(salvage) : usable;
}

absl::Status Inspection::RunWithoutDatabase(const absl::Status& error) {
  const DiskOptions& options = parts_.options;
  // A restored or new directory has the ID of a member that may have run before, but not its log.
  const std::optional<EpochState> epoch = found_.version.value_or(DataVersion()).epoch;
  if (!absl::IsDataLoss(found_.unusable) || !found_.has_log || !etcd_database_.empty() || !epoch ||
      epoch->blank || !options.settings.self_repair) {
    return error;
  }
  found_.store.reset();
  found_.applied = {};
  found_.from = {};
  found_.stored = {};
  if (ReadWholeLog().ok()) return absl::OkStatus();

  std::vector<Member> members = ReadPeers(parts_.fs, options.member_dir);
  const auto can_send = [this](const Member& member) {
    return member.id != found_.version->member_id && !member.is_learner && member.IsStarted();
  };
  if (options.force_new_cluster || std::none_of(members.begin(), members.end(), can_send)) return error;
  const auto markers = wal::Wal::ReadSnapshotMarkers(parts_.fs, options.wal_dir);
  if (!markers.ok() || markers->empty()) return error;
  found_.stored.members =
      std::move(members);  // not earlier: after an error, they mean that the database is readable
  raft::ConfState membership;
  DecodeConfState(markers->back().conf_state, &membership);
  found_.applied = {markers->back().index, markers->back().term, membership};
  found_.source = Source::kNone;
  auto empty = storage::Store::Open(storage::OpenEmptyEngine(), parts_.background);
  if (!empty.ok()) return empty.status();
  found_.store = *std::move(empty);
  found_.store->BeginApply().Commit({found_.applied.index, found_.applied.term});
  return ReadLog(/*salvage=*/false);
}

// The log from before a restore has the same IDs. If it is still in --wal-dir, its entries would undo the
// restore.
absl::Status Inspection::CheckLogOfRestore() const {
  const DiskOptions& options = parts_.options;
  const DataVersion version = found_.version.value_or(DataVersion());
  if ((version.epoch && !version.is_restored) || found_.applied.term > kRestoredTerm ||
      !HasLogElsewhere(options))
    return absl::OkStatus();
  const auto is_as_restored = [this](const std::string& wal_dir) {
    return IsAsRestored(parts_.fs, wal_dir, found_.applied.index);
  };
  // etcdutl leaves no other sign of a restore than its log.
  const std::optional<std::string> unused = UnusedLog(parts_.fs, options);
  const bool is_within = unused && is_as_restored(*unused);
  if (!(is_within || (version.is_restored && found_.has_log)) || is_as_restored(options.wal_dir))
    return absl::OkStatus();
  return absl::FailedPreconditionError(
      base::StrCat("the data in ", options.member_dir, " were restored, but --wal-dir ", options.wal_dir,
                   " does not have the log of that restore. Move any files out of that directory. Then move "
                   "the restored log into it, which is in ",
                   is_within ? *unused : "the directory that the restore had as --wal-dir",
                   version.is_restored ? ""
                                       : base::StrCat(". If the member has already run on a copy of those "
                                                      "files, keep --wal-dir as it is, and move ",
                                                      *unused, " out of the data directory instead")));
}

absl::Status Inspection::FindDatabase() {
  const DiskOptions& options = parts_.options;
  if (!found_.has_database) return UseEtcdDatabase();
  if (!etcd_database_.empty() && !options.may_drop_v2_data) {
    // etcd may have run after an incomplete conversion. Writes of the v2 API do not always change its
    // database.
    const absl::StatusOr<EtcdState> etcd = ReadEtcdState(parts_.fs, options, etcd_database_, found_.has_log);
    absl::Status v2 =
        etcd.ok() ? CheckV2Data(options, *etcd, parts_.background.clock().Wall()) : absl::OkStatus();
    if (!v2.ok()) return v2;
  }
  absl::StatusOr<std::unique_ptr<storage::Store>> store =
      parts_.databases.OpenOnTrial(parts_.databases.active());
  if (!store.ok()) return store.status();
  if (!etcd_database_.empty()) {
    // Either an earlier start has converted etcd's data, and ended before it moved the files away. Or etcd
    // has run here since then.
    const absl::StatusOr<raft::Index> index = EtcdAppliedIndex(parts_.fs, etcd_database_);
    if (index.ok() && *index > (*store)->applied().index) return UseEtcdDatabase();
    const std::string before = base::JoinPath(options.member_dir, file_name::kEtcdBefore);
    if (index.value_or(0) > 0 &&
        parts_.fs.Exists(base::JoinPath(before, file_name::kEtcdDatabase)).value_or(false)) {
      return absl::FailedPreconditionError(base::StrCat(
          "there are two databases: kvd's in ", options.backend_dir, ", and etcd's ", etcd_database_,
          ", which has appeared after kvd converted the data. If etcd was started here by mistake, move "
          "away ",
          etcd_database_,
          ": kvd's database and the log have all writes. If that file is a backup that you want to restore, "
          "move it away too, and give it to `kvutl snapshot restore`"));
    }
  }
  return UseStore(*std::move(store));
}

absl::Status Inspection::UseStore(std::unique_ptr<storage::Store> store) {
  found_.store = std::move(store);
  const storage::DamageProbe probe;
  found_.stored = MembersIn(*found_.store);
  if (probe.found()) return probe.status();
  const storage::AppliedState applied = found_.store->applied();
  found_.applied = {raft::Index(applied.index), raft::Term(applied.term), {}};
  if (applied.index > 0 && !ConfStateFromJson(found_.store->conf_state(), &found_.applied.conf_state)) {
    return absl::DataLossError("the membership in the state machine cannot be read");
  }
  return absl::OkStatus();
}

absl::Status Inspection::UseEtcdDatabase() {
  const DiskOptions& options = parts_.options;
  absl::StatusOr<EtcdState> etcd = ReadEtcdState(parts_.fs, options, etcd_database_, found_.has_log);
  if (!etcd.ok()) return NoTakeover(options, etcd.status());
  if (absl::Status v2 = CheckV2Data(options, *etcd, parts_.background.clock().Wall()); !v2.ok()) {
    return NoTakeover(options, v2);
  }
  found_.source = Source::kEtcd;
  found_.applied = etcd->applied;
  found_.stored = etcd->members;
  found_.etcd = *std::move(etcd);
  return absl::OkStatus();
}

absl::Status Inspection::ReadWholeLog() {
  const DiskOptions& options = parts_.options;
  if (!found_.has_log) {
    return absl::NotFoundError(base::StrCat("there is no database of a member in ", options.member_dir));
  }
  absl::StatusOr<wal::Contents> log = wal::Wal::Read(parts_.fs, options.wal_dir, wal::SnapshotMarker());
  if (base::CanPass(log.status())) return log.status();
  // After a received snapshot, the log may have other entries up to its index, or none.
  const auto is_gap = [&log](const wal::SnapshotMarker& marker) {
    return marker.index > log->entries.size() ||
           (marker.index > 0 && log->entries[marker.index - 1].term != marker.term);
  };
  if (log.ok() && std::any_of(log->snapshots.begin(), log->snapshots.end(), is_gap))
    log = absl::NotFoundError("a snapshot has replaced entries");
  if (!log.ok() || BeginsWithABackup(*log)) {
    return absl::DataLossError(base::StrCat(
        "database file ", base::JoinPath(options.backend_dir, file_name::kActive),
        " of the backend is missing, and it cannot be built again, since the log in ", options.wal_dir,
        log.ok() ? " begins with a backup, whose data it does not hold"
                 : base::StrCat(" does not reach back to the first entry: ", log.status().message())));
  }
  found_.source = Source::kLog;
  found_.log = *std::move(log);
  return absl::OkStatus();
}

// If the newest marker is ahead of the database, a received snapshot was not active yet.
absl::Status Inspection::FindMarker(bool salvage) {
  const DiskOptions& options = parts_.options;
  const absl::StatusOr<std::vector<wal::SnapshotMarker>> markers =
      wal::Wal::ReadSnapshotMarkers(parts_.fs, options.wal_dir);
  if (!markers.ok()) return markers.status();
  if (markers->empty())
    return absl::DataLossError(base::StrCat("the log in ", options.wal_dir, " has no marker"));
  found_.from = markers->back();
  if (found_.from.index <= found_.applied.index) return absl::OkStatus();

  raft::SnapshotMeta meta{found_.from.index, found_.from.term, {}};
  DecodeConfState(found_.from.conf_state, &meta.conf_state);
  built_.emplace(parts_.fs, options.backend_dir);
  const absl::StatusOr<bool> recovered = parts_.received.Recover(meta);
  if (recovered.value_or(false)) {
    found_.source = Source::kReceived;
    found_.snapshot = meta;
    return UseStore(parts_.received.TakeStore(meta));
  }
  if (!recovered.ok() && !absl::IsDataLoss(recovered.status())) return recovered.status();
  const wal::SnapshotMarker* const reached = NewestUpTo(found_.applied.index, *markers);
  if ((is_copy_ || salvage) && reached != nullptr) {
    found_.from =
        *reached;  // the database was copied before the log, which still has the entries between them
    return absl::OkStatus();
  }
  if (!recovered.ok()) return found_.unusable = recovered.status();
  return found_.unusable = absl::DataLossError(
             base::StrCat("the log in ", options.wal_dir, " begins after index ", meta.index,
                          ", the state machine ends at ", found_.applied.index,
                          ", and the snapshot between them is missing"));
}

absl::Status Inspection::ReadLog(bool salvage) {
  const DiskOptions& options = parts_.options;
  if (absl::Status marker = FindMarker(salvage); !marker.ok()) return marker;
  // A forced cluster and a conversion of etcd's data examine all entries.
  if (!options.force_new_cluster && !found_.etcd.has_value())
    found_.log_limit = {parts_.log_memory_bytes, found_.applied.index};
  absl::StatusOr<wal::Contents> log =
      wal::Wal::Read(parts_.fs, options.wal_dir, found_.from, found_.log_limit);
  if (!log.ok()) return log.status();
  found_.log = *std::move(log);
  if (is_copy_ && found_.applied.index == 0 && BeginsWithABackup(found_.log)) {
    return absl::DataLossError(base::StrCat("the copy of the database in ", options.backend_dir,
                                            " is incomplete, and the log in ", options.wal_dir,
                                            " begins with a backup, whose data it does not hold"));
  }
  // The database has applied what the log lacks. In a copy the log was copied first. etcd may write its
  // database first. A forced cluster has no other members that rely on the log.
  const bool may_skip =
      is_copy_ || options.force_new_cluster || (found_.etcd.has_value() && found_.etcd->ahead_of_log);
  const raft::Index end = found_.log.entries.empty() ? found_.from.index : found_.log.entries.back().index;
  found_.skips_log = may_skip && end < found_.applied.index;
  if (found_.skips_log) {
    found_.from = ToWal(found_.applied);
    found_.log.entries.clear();
    found_.log.left_out = {};
    found_.log.snapshots.push_back(found_.from);
    found_.log.hard_state = AfterSkipTo(found_.log.hard_state, found_.applied);
  }
  return absl::OkStatus();
}

absl::Status Inspection::BuildStore() {
  if (found_.store != nullptr) return absl::OkStatus();
  if (!found_.etcd.has_value()) {
    absl::StatusOr<std::unique_ptr<storage::Store>> empty =
        storage::Store::Open(storage::OpenEmptyEngine(), parts_.background);
    return empty.ok() ? UseStore(*std::move(empty)) : empty.status();
  }
  const EtcdState& etcd = *found_.etcd;
  KVD_LOG(kInfo, "building the database from that of etcd", {"path", etcd.database},
          {"applied-index", etcd.applied.index});
  built_.emplace(parts_.fs, parts_.options.backend_dir);
  absl::Status built = parts_.fs.CreateDirs(parts_.options.backend_dir);
  if (built.ok()) {
    ImportOptions import;
    import.members = etcd.members;
    import.check_history = true;
    built = parts_.received.Receive(
        etcd.database, etcd.applied, [](const storage::Store&) { return absl::OkStatus(); },
        std::move(import));
  }
  if (!built.ok()) return NoTakeover(parts_.options, built);
  found_.snapshot = etcd.applied;
  return UseStore(parts_.received.TakeStore(etcd.applied));
}

}  // namespace kvd::server
