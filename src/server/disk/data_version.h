// The file <data-dir>/member/version: the program that wrote the data directory last, the format, the IDs
// of member and cluster, and the epoch. It has lines of "key value"; unknown keys are skipped. Directories of
// kvd 0.1.0 and before have no such file. kvd 0.2.0 drops the epoch when it starts, so an epoch that it may
// have outdated is never read.
//
// Thread-safety: functions of their arguments.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/membership/epoch.h"

namespace kvd::base {
class FileSystem;
}

namespace kvd::server {

// The format that this program writes. It also reads earlier formats.
inline constexpr int64_t kDataFormat = 1;

struct DataVersion {
  int64_t format = kDataFormat;
  std::string kvd;  // version of the program
  uint64_t member_id = 0;
  uint64_t cluster_id = 0;
  std::optional<EpochState> epoch = std::nullopt;
  bool is_restored = false;  // a restore has made the directory, and no member has started on it
  friend bool operator==(const DataVersion&, const DataVersion&) = default;
};

// Returns nothing if the file is missing or damaged: the IDs are also in the log. Errors: kFailedPrecondition
// for a format of a later program; those of the file system.
absl::StatusOr<std::optional<DataVersion>> ReadDataVersion(base::FileSystem& fs,
                                                           const std::string& member_dir);
// Writes the file atomically.
absl::Status WriteDataVersion(base::FileSystem& fs, const std::string& member_dir,
                              const DataVersion& version);
// Removes the file durably, if there is one.
absl::Status RemoveDataVersion(base::FileSystem& fs, const std::string& member_dir);

}  // namespace kvd::server
