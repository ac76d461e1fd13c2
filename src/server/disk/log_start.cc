#include "server/disk/log_start.h"

#include <algorithm>
#include <filesystem>
#include <memory>
#include <system_error>
#include <utility>
#include <vector>

#include "base/log.h"
#include "base/sites.h"
#include "base/strings.h"
#include "server/disk/log_records.h"
#include "server/membership/member_files.h"

namespace kvd::server {

absl::StatusOr<std::unique_ptr<base::FileLock>> LockLog(base::FileSystem& fs, const std::string& wal_dir) {
  absl::StatusOr<std::unique_ptr<base::FileLock>> lock = wal::Wal::Lock(fs, wal_dir);
  if (!absl::IsUnavailable(lock.status())) return lock;
  return absl::UnavailableError(
      base::StrCat("another process uses this data directory: ", lock.status().message()));
}

absl::Status HoldExisting(base::FileSystem& fs, const std::vector<std::string>& paths) {
  for (const std::string& path : paths) {
    if (absl::Status held = fs.Hold(path); !held.ok() && !absl::IsNotFound(held)) return held;
  }
  return fs.CheckHeld();
}

// The lock shows that a directory was emptied and filled again.
absl::Status HoldLog(base::FileSystem& fs, const DiskOptions& options) {
  return HoldExisting(fs, {options.member_dir, options.wal_dir, base::JoinPath(options.wal_dir, "lock")});
}

bool HasLogElsewhere(const DiskOptions& options) {
  const std::string within = base::JoinPath(options.member_dir, file_name::kLog);
  std::error_code missing;
  return within != options.wal_dir && !std::filesystem::equivalent(within, options.wal_dir, missing);
}

std::optional<std::string> UnusedLog(base::FileSystem& fs, const DiskOptions& options) {
  std::string within = base::JoinPath(options.member_dir, file_name::kLog);
  if (!HasLogElsewhere(options) || !wal::Wal::Exists(fs, within).value_or(false)) return std::nullopt;
  return within;
}

absl::Status LoadLog(const wal::Contents& contents, const wal::SnapshotMarker& from, raft::Index applied,
                     const std::string& wal_dir, MemberDisk::State& state) {
  if (!DecodeLogMetadata(contents.metadata, &state.member_id, &state.cluster_id)) {
    return absl::DataLossError(base::StrCat("the log in ", wal_dir, " does not say whose it is"));
  }
  const wal::SnapshotMarker& before = contents.left_out.index > 0 ? contents.left_out : from;
  state.log = std::make_unique<raft::MemoryLog>(raft::SnapshotMeta{before.index, before.term, {}});
  if (contents.left_out.index > 0) state.log->SetSnapshotToSend(std::nullopt);
  state.log->Append(RemoveReplaced(FromWal(contents.entries), from.term));
  state.hard = {contents.hard_state.term, contents.hard_state.vote, contents.hard_state.commit};
  // The commit index in the log may be old. An applied entry was committed.
  state.hard.commit = std::max({state.hard.commit, applied, contents.left_out.index});
  if (applied < state.hard.commit) KVD_PROBE("node/log replayed");
  if (state.log->LastIndex() < state.hard.commit) {
    KVD_PROBE("node/loss of committed entries found");
    return absl::DataLossError(base::StrCat("the log in ", wal_dir, " ends at index ", state.log->LastIndex(),
                                            ", but index ", state.hard.commit,
                                            " was committed: entries are lost"));
  }
  return absl::OkStatus();
}

wal::HardState AfterSkipTo(wal::HardState hard, const raft::SnapshotMeta& applied) {
  hard.commit = applied.index;
  if (hard.term < applied.term) hard = {applied.term, raft::kNoNode, applied.index};
  return hard;
}

absl::Status SkipLogTo(const raft::SnapshotMeta& applied, base::FileSystem& fs, const std::string& wal_dir,
                       const wal::Options& options) {
  absl::StatusOr<std::vector<wal::SnapshotMarker>> markers = wal::Wal::ReadSnapshotMarkers(fs, wal_dir);
  if (!markers.ok()) return markers.status();
  if (markers->empty()) return absl::DataLossError(base::StrCat("the log in ", wal_dir, " has no marker"));
  absl::StatusOr<wal::Wal::Opened> log = wal::Wal::Open(fs, wal_dir, markers->back(), options);
  if (!log.ok()) return log.status();
  const wal::HardState hard = AfterSkipTo(log->contents.hard_state, applied);
  absl::Status written = log->wal->SaveSnapshot(ToWal(applied));
  if (written.ok()) written = log->wal->Append(&hard, {});
  return written.ok() ? log->wal->Sync() : written;
}

absl::Status CreateLogAfter(const raft::SnapshotMeta& applied, base::FileSystem& fs,
                            const std::string& wal_dir, const wal::Options& options,
                            MemberDisk::State& state) {
  KVD_LOG(kWarn, "making a log that begins where the database ends; what came later is lost",
          {"index", applied.index});
  absl::StatusOr<std::unique_ptr<wal::Wal>> wal =
      wal::Wal::Create(fs, wal_dir, EncodeLogMetadata(state.member_id, state.cluster_id), options);
  if (!wal.ok()) return wal.status();
  state.wal = *std::move(wal);
  // A new term: the member may have voted in the old one, and its vote is lost.
  state.hard = {applied.term + 1, raft::kNoNode, applied.index};
  const wal::HardState hard = ToWal(state.hard);
  const absl::Status written = state.wal->Append(&hard, {});
  return written.ok() ? state.wal->SaveSnapshot(ToWal(applied)) : written;
}

}  // namespace kvd::server
