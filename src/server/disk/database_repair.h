// Replaces the database of a member that does not run by one from a snapshot. The log, the term and the vote
// stay. The steps on the disk, after RequestRepair (repair_record.h):
//
//   1. Prepare removes the copy that an earlier repair has kept, and unfinished databases.
//   2. Build makes a new database beside the old one.
//   3. Install writes a marker for the snapshot into the log, and then activates the new database.
//   4. FinishRepair moves the old database to <data-dir>/member/rocksdb/damaged, and counts the repair.
//
// After a crash before the activation, the repair starts again. After a later one, only step 4 is left.
//
// Thread-safety: thread-compatible; log() and files() may be used on any thread. Every other call can take long.
// Ownership: borrows the file system and the executor. Holds the lock of the log until Install.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/clock.h"
#include "base/executor.h"
#include "base/file_system.h"
#include "raft/types.h"
#include "server/disk/data_version.h"
#include "server/disk/databases.h"
#include "server/disk/disk_options.h"
#include "server/disk/received_snapshots.h"
#include "server/disk/snapshot_files.h"

namespace kvd::server {

class DatabaseRepair {
 public:
  // What the directory says without its database.
  struct Log {
    DataVersion version;
    raft::Index start = 0;  // of the newest marker
    raft::Index commit = 0;
    raft::Index last_index = 0;
  };

  // Reads the log, and changes nothing. Errors: kUnavailable if a member runs on the directory; kDataLoss and
  // those of wal::Wal::Read if the log is not intact, not this member's, or has never been in use; kFailedPrecondition for a directory
  // that etcd or a later kvd wrote last.
  static absl::StatusOr<std::unique_ptr<DatabaseRepair>> Open(DiskOptions options, base::FileSystem& fs,
                                                              base::Executor& background);

  const Log& log() const { return log_; }
  SnapshotFiles& files() { return files_; }
  base::FileSystem& file_system() { return fs_; }

  // Whether the active database is missing, damaged, behind the start of the log, or refused by `check`. False
  // if it cannot be opened for another reason, such as a missing permission.
  bool IsDatabaseUnusable(ReceivedSnapshots::Check check);

  absl::Status Prepare();
  // As ReceivedSnapshots::Receive. Also kFailedPrecondition for a snapshot before log().commit.
  absl::Status Build(const std::string& path, const raft::SnapshotMeta& meta, ReceivedSnapshots::Check check);
  // Steps 3 and 4. REQUIRES: Build has succeeded for this snapshot.
  absl::Status Install(const raft::SnapshotMeta& meta);

 private:
  DatabaseRepair(DiskOptions options, base::FileSystem& fs, base::Executor& background);
  absl::Status ReadLog();
  absl::Status WriteMarker(const raft::SnapshotMeta& meta);

  const DiskOptions options_;
  base::FileSystem& fs_;
  base::Executor& background_;
  SnapshotFiles files_;
  Databases databases_;
  ReceivedSnapshots received_;
  std::unique_ptr<base::FileLock> lock_;
  Log log_;
};

// Step 4, if a requested repair has got that far. Otherwise it does nothing. `now` is wall time.
absl::Status FinishRepair(base::FileSystem& fs, const DiskOptions& options, base::Nanos now);

}  // namespace kvd::server
