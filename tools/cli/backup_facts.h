// What a backup holds, for `snapshot status`. A backup is an etcd database file, often followed by its
// SHA-256.
//
// Thread-safety: a function of its arguments.
#pragma once

#include <cstdint>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace kvd::base {
class FileSystem;
}

namespace kvd::ctl {

struct SnapshotFacts {
  uint32_t hash = 0;  // of every bucket's name, keys and values
  int64_t revision = 0;
  int64_t total_keys = 0;    // of all buckets, with old revisions
  int64_t live_keys = 0;     // keys of clients that exist
  uint64_t total_bytes = 0;  // of the database
  std::string version;       // of the cluster that wrote it; empty before 3.6
  bool has_checksum = false;
};

inline constexpr char kNoChecksumWarning[] =
    "Warning: the file has no checksum, so its data are not verified. It is a copy of a member's database, "
    "or was "
    "cut off. A restore needs --skip-hash-check.\n";

// Reads the whole file, and checks its SHA-256 if it has one. Calls `on_progress` with the number of bytes
// read since the last call; an error that it returns ends the function. Errors: kDataLoss if the file is
// damaged or no database.
absl::StatusOr<SnapshotFacts> InspectBackup(
    base::FileSystem& fs, const std::string& path,
    absl::FunctionRef<absl::Status(uint64_t bytes)> on_progress = [](uint64_t) { return absl::OkStatus(); });

}  // namespace kvd::ctl
