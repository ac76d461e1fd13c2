// Finds out which revisions the former data of a member have reached, in its directory or beside it. They may
// be all that shows an earlier restore or failover.
//
// Thread-safety: a function of its arguments. It changes no file.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "server/membership/renamed_data/old_data.h"
#include "server/recovery/restore/restored_member.h"

namespace kvd::server {

// The paths in a data directory. `wal_dir`: empty if the log is within it.
DiskOptions DiskOptionsFor(const std::string& data_dir, const std::string& wal_dir);
// The same for its directory "member", which may have been renamed.
DiskOptions DiskOptionsIn(const std::string& member_dir, const std::string& wal_dir);

// For a --wal-dir that an operator has typed. Errors: kUnavailable if a process has the database open;
// kFailedPrecondition if the log is that of another member. Damaged files are no error.
absl::Status CheckStoppedWithOwnLog(const DiskOptions& disk);

struct FormerDirectory {
  std::string path;
  int64_t revision = 0;    // at most; each log entry that the database lacks counts as a write
  bool lacks_log = false;  // as with --wal-dir; `revision` then assumes the longest possible log
  // It is of the same member, and its name is that of the new directory with a suffix such as ".old".
  bool was_renamed = false;
};

// The directories of kvd in the parent of `data_dir` that may have gone beyond `revision`, without those of
// the other members of `identity`. Passes over what it cannot read.
std::vector<FormerDirectory> DirectoriesBeyond(const std::string& data_dir, const RestoredIdentity& identity,
                                               int64_t revision);

// The highest revision of the data on which a member has run; 0 if there are none. It is that of a database,
// and also counts the log if the log decides whether it is beyond `limit`. Errors: kDataLoss if the newest
// cannot be read.
absl::StatusOr<int64_t> RevisionOf(const OldData& old, int64_t limit = 0);

}  // namespace kvd::server
