// Keeps the data that a restore in place replaces, by renaming them. They stay on their volumes: "member"
// moves to DATA-DIR/before-restore-N, and the files of a separate log move to WAL-DIR/before-restore-N. N is
// "unfinished" until the new data are in place, so that a repeated restore continues with the same
// directories. Nothing here removes a file.
//
// Thread-compatible; the calls block. Ownership: borrows the file system. Errors: also those of the file system.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/file_system.h"

namespace kvd::server {

using Moves = std::vector<std::pair<std::string, std::string>>;  // from, to

class OldData {
 public:
  // `wal_dir`: where the log is. `is_separate`: that is outside "member".
  OldData(std::string data_dir, std::string wal_dir, bool is_separate, base::FileSystem& fs);

  // Keeps members away for the life of this object. Errors: kUnavailable if one runs; kFailedPrecondition if a separate
  // directory has files but no log.
  absl::Status Claim();
  // Creates the directories, and returns the renames that fill them, in order.
  absl::StatusOr<Moves> Prepare();
  // Does the rename of "member" among those.
  absl::Status MoveMember(const std::string& to);
  // Gives the directories their numbers, and removes empty ones. Does nothing while there is no "member".
  absl::Status Finish();

  struct Place {
    std::string data_dir, wal_dir;
  };
  // The present data, and then the renamed ones, the newest first. A place may be empty.
  std::vector<Place> Places() const;
  // The directories with old data.
  std::vector<std::string> Kept() const;

 private:
  absl::StatusOr<std::vector<std::string>> LogFiles() const;

  const std::string data_dir_, wal_dir_;
  std::vector<std::string> parents_;  // of the directories with old data; the data directory is the last
  base::FileSystem& fs_;
  std::unique_ptr<base::FileLock> log_lock_, etcd_lock_;
};

}  // namespace kvd::server
