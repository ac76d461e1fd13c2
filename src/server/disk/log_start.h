// Where a member continues in its log: reads the log into memory, and moves its start to the end of the database.
//
// Thread-safety: functions of their arguments, called before the member runs. Errors: those of the log (wal.h).
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/file_system.h"
#include "raft/types.h"
#include "server/disk/member_disk.h"
#include "wal/wal.h"

namespace kvd::server {

// Takes the lock of the log, whose file is created if it is missing. Errors: kUnavailable if another process holds it.
absl::StatusOr<std::unique_ptr<base::FileLock>> LockLog(base::FileSystem& fs, const std::string& wal_dir);
// As base::FileSystem::Hold, for the paths that exist.
absl::Status HoldExisting(base::FileSystem& fs, const std::vector<std::string>& paths);
// The same for the member's directory, that of its log, and the lock.
absl::Status HoldLog(base::FileSystem& fs, const DiskOptions& options);

// Whether --wal-dir names another place than the usual one.
bool HasLogElsewhere(const DiskOptions& options);
// The directory of a log within the member's directory, if --wal-dir names another place.
std::optional<std::string> UnusedLog(base::FileSystem& fs, const DiskOptions& options);

// Sets the IDs, the log and the hard state of `state`. `contents` were read from the marker `from` in `wal_dir`.
// The database has applied the entries up to `applied`. Errors: kDataLoss if committed entries are missing.
absl::Status LoadLog(const wal::Contents& contents, const wal::SnapshotMarker& from, raft::Index applied,
                     const std::string& wal_dir, MemberDisk::State& state);

// The hard state of a log that skips to `applied`, which is beyond its end.
wal::HardState AfterSkipTo(wal::HardState hard, const raft::SnapshotMeta& applied);
// Writes that hard state and a marker, so that the log continues after `applied`.
absl::Status SkipLogTo(const raft::SnapshotMeta& applied, base::FileSystem& fs, const std::string& wal_dir,
                       const wal::Options& options);

// For a member whose log is lost: creates one that continues after `applied`, with the IDs of `state`. Sets its
// log on disk and its hard state.
absl::Status CreateLogAfter(const raft::SnapshotMeta& applied, base::FileSystem& fs,
                            const std::string& wal_dir, const wal::Options& options,
                            MemberDisk::State& state);

}  // namespace kvd::server
