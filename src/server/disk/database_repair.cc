#include "server/disk/database_repair.h"

#include <algorithm>
#include <chrono>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "base/log.h"
#include "base/strings.h"
#include "server/disk/etcd_directory.h"
#include "server/disk/log_records.h"
#include "server/disk/member_disk.h"
#include "server/disk/repair_record.h"
#include "storage/store.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

std::string DamagedCopyPath(const DiskOptions& options) {
  return base::JoinPath(options.backend_dir, "damaged");
}

// RocksDB has one code for a failed read, a missing permission and too many open files.
bool IsDamageError(const absl::Status& status) {
  return absl::IsDataLoss(status) || absl::IsNotFound(status) ||
         absl::StrContains(status.message(), "Input/output error") ||
         absl::StrContains(status.message(), "No such file");
}

uint64_t BytesOfFiles(base::FileSystem& fs, const std::string& dir) {
  uint64_t bytes = 0;
  for (const std::string& name : fs.List(dir).value_or(std::vector<std::string>())) {
    const auto file = fs.Open(base::JoinPath(dir, name), base::FileSystem::Mode::kRead);
    if (file.ok()) bytes += (*file)->Size().value_or(0);
  }
  return bytes;
}

// The copy only helps to find the cause. It must not take the disk space of the member's next snapshot, which
// needs a file and a database.
absl::Status KeepDamagedCopy(base::FileSystem& fs, const DiskOptions& options, const std::string& number) {
  const std::string old = base::JoinPath(options.backend_dir, number);
  const absl::StatusOr<bool> exists = fs.Exists(old);
  if (!exists.ok() || !*exists) return exists.status();
  const uint64_t needed = 2 * BytesOfFiles(fs, old) + ReserveBytesOf(options);
  if (fs.FreeBytes(options.backend_dir).value_or(needed) < needed) {
    KVD_LOG(kWarn, "the replaced database is not kept, because disk space is low", {"path", old});
    return fs.RemoveAll(old);
  }
  absl::Status status = fs.RemoveAll(DamagedCopyPath(options));
  if (status.ok()) status = fs.Rename(old, DamagedCopyPath(options));
  return status.ok() ? fs.SyncDir(options.backend_dir) : status;
}

}  // namespace

DatabaseRepair::DatabaseRepair(DiskOptions options, base::FileSystem& fs, base::Executor& background)
    : options_(std::move(options)),
      fs_(fs),
      background_(background),
      files_(fs, options_.snap_dir, ReserveBytesOf(options_)),
      databases_(options_, fs, background),
      received_(options_, fs, databases_, files_) {}

absl::StatusOr<std::unique_ptr<DatabaseRepair>> DatabaseRepair::Open(DiskOptions options,
                                                                     base::FileSystem& fs,
                                                                     base::Executor& background) {
  std::unique_ptr<DatabaseRepair> repair(new DatabaseRepair(std::move(options), fs, background));
  if (absl::Status read = repair->ReadLog(); !read.ok()) return read;
  return repair;
}

absl::Status DatabaseRepair::ReadLog() {
  const absl::StatusOr<std::optional<DataVersion>> version = ReadDataVersion(fs_, options_.member_dir);
  if (!version.ok()) return version.status();
  const absl::StatusOr<std::string> etcds = FindEtcdDatabase(fs_, options_);
  if (!etcds.ok()) return etcds.status();
  if (!etcds->empty()) return absl::FailedPreconditionError("the data directory has files of etcd");
  const std::optional<DataVersion>& found = *version;
  if (!found.has_value()) return absl::DataLossError("the data directory does not name its member");
  log_.version = *found;

  const absl::StatusOr<bool> has_log = wal::Wal::Exists(fs_, options_.wal_dir);
  if (!has_log.ok()) return has_log.status();
  if (!*has_log) return absl::DataLossError(base::StrCat("the log in ", options_.wal_dir, " is missing"));
  absl::StatusOr<std::unique_ptr<base::FileLock>> lock = wal::Wal::Lock(fs_, options_.wal_dir);
  if (!lock.ok()) return lock.status();
  lock_ = *std::move(lock);
  const auto markers = wal::Wal::ReadSnapshotMarkers(fs_, options_.wal_dir);
  if (!markers.ok()) return markers.status();
  if (markers->empty())
    return absl::DataLossError(base::StrCat("the log in ", options_.wal_dir, " has no marker"));
  const wal::SnapshotMarker& from = markers->back();
  const absl::StatusOr<wal::Contents> contents = wal::Wal::Read(fs_, options_.wal_dir, from);
  if (!contents.ok()) return contents.status();

  uint64_t member_id = 0;
  uint64_t cluster_id = 0;
  if (!DecodeLogMetadata(contents->metadata, &member_id, &cluster_id) || member_id != found->member_id ||
      cluster_id != found->cluster_id) {
    return absl::DataLossError(base::StrCat("the log in ", options_.wal_dir, " is that of another member"));
  }
  // A restored or new directory has the ID of a member that may have run before, but not its log.
  if (found->history.has_value() ? found->history->blank : contents->hard_state.term <= 1) {
    return absl::DataLossError("this member has never served from its data directory");
  }
  log_.start = from.index;
  log_.commit = contents->hard_state.commit;
  log_.last_index = from.index + RemoveReplaced(FromWal(contents->entries), from.term).size();
  if (log_.last_index < log_.commit) {
    return absl::DataLossError(base::StrCat("the log in ", options_.wal_dir, " lacks committed entries"));
  }
  return absl::OkStatus();
}

bool DatabaseRepair::IsDatabaseUnusable(ReceivedSnapshots::Check check) {
  const absl::StatusOr<bool> found = databases_.FindActive();
  if (!found.ok()) return IsDamageError(found.status());
  if (!*found) return true;
  const absl::StatusOr<std::unique_ptr<storage::Store>> store = databases_.OpenOnTrial(databases_.active());
  if (!store.ok()) return IsDamageError(store.status());
  const raft::Index applied((*store)->applied().index);
  return applied < log_.start || (applied > 0 && !check(**store).ok());
}

absl::Status DatabaseRepair::Prepare() {
  const std::string old = ReadRepairRecord(fs_, options_).database;
  // With this directory, the new database cannot get the number that the record names.
  absl::Status status = fs_.CreateDirs(old.empty() ? options_.backend_dir : databases_.PathOf(old));
  if (status.ok()) status = fs_.CreateDirs(options_.snap_dir);
  if (status.ok()) status = fs_.RemoveAll(DamagedCopyPath(options_));
  if (status.ok()) status = files_.RemoveLeftOver();
  return status.ok() ? received_.RemoveLeftOver(/*keep_received=*/false, {old}) : status;
}

absl::Status DatabaseRepair::Build(const std::string& path, const raft::SnapshotMeta& meta,
                                   ReceivedSnapshots::Check check) {
  if (meta.index < log_.commit) {
    return absl::FailedPreconditionError(base::StrCat("the snapshot ends at index ", meta.index,
                                                      ", but index ", log_.commit, " is committed"));
  }
  // A failing disk can end the process in the middle of the build.
  RepairRecord record = ReadRepairRecord(fs_, options_);
  ++record.attempts;
  if (absl::Status written = WriteRepairRecord(fs_, options_, record); !written.ok()) return written;
  return received_.Receive(path, meta, check);
}

// Entries after the marker stay in the log, so the member keeps those that it has acknowledged.
absl::Status DatabaseRepair::WriteMarker(const raft::SnapshotMeta& meta) {
  const auto markers = wal::Wal::ReadSnapshotMarkers(fs_, options_.wal_dir);
  if (!markers.ok()) return markers.status();
  wal::Options log_options;
  log_options.segment_bytes = options_.wal_segment_bytes;
  log_options.max_segments = static_cast<uint32_t>(options_.settings.max_wals);
  log_options.no_fsync = options_.settings.unsafe_no_fsync;
  lock_.reset();
  absl::StatusOr<wal::Wal::Opened> opened =
      wal::Wal::Open(fs_, options_.wal_dir, markers->back(), log_options);
  if (!opened.ok()) return opened.status();
  wal::Wal& writer = *opened->wal;
  wal::HardState hard = opened->contents.hard_state;
  if (hard.term < meta.term) hard = {meta.term, raft::kNoNode, hard.commit};
  hard.commit = meta.index;
  const std::vector<wal::Entry>& entries = opened->contents.entries;
  const bool contained = std::any_of(entries.begin(), entries.end(), [&meta](const wal::Entry& entry) {
    return entry.index == meta.index && entry.term == meta.term;
  });
  // A marker counts once the commit index has reached it. After a crash, the commit index must not be beyond the
  // log, and a marker without its database must not begin to count later.
  absl::Status status = contained ? writer.Append(&hard, {}) : absl::OkStatus();
  if (status.ok()) status = writer.SaveSnapshot(ToWal(meta));
  if (status.ok()) status = writer.Append(&hard, {});
  return status.ok() ? writer.Sync() : status;
}

absl::Status DatabaseRepair::Install(const raft::SnapshotMeta& meta) {
  if (absl::Status written = WriteMarker(meta); !written.ok()) return written;
  if (absl::Status active = received_.Activate(meta).status(); !active.ok()) return active;
  return FinishRepair(fs_, options_, background_.clock().Wall());
}

absl::Status FinishRepair(base::FileSystem& fs, const DiskOptions& options, base::Nanos now) {
  RepairRecord record = ReadRepairRecord(fs, options);
  if (record.cause == RepairCause::kNone) return absl::OkStatus();
  const std::string active = ActiveDatabaseNumber(fs, options);
  if (active.empty() || active == record.database) return absl::OkStatus();
  // The process that activated the database may have ended before its sync.
  absl::Status status = fs.SyncDir(options.backend_dir);
  if (status.ok() && !record.database.empty()) status = KeepDamagedCopy(fs, options, record.database);
  if (!status.ok()) return status;
  KVD_LOG(kWarn, "self-repair has replaced the database of this member",
          {"cause", RepairCauseName(record.cause)}, {"old-database", DamagedCopyPath(options)},
          {"repairs", record.repairs + 1});
  record.cause = RepairCause::kNone;
  ++record.repairs;
  record.repaired_at = std::chrono::duration_cast<std::chrono::seconds>(now).count();
  return WriteRepairRecord(fs, options, record);
}

}  // namespace kvd::server
