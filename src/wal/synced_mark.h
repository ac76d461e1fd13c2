// The file "synced": up to where the log is known to be on disk (see wal/wal.h).
//
// A mark holds only for the file in which it was written. `cp -r` of a running member copies the mark after
// the segment, so the copied mark is ahead of the copied segment.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/file_system.h"

namespace kvd::wal {

inline constexpr std::string_view kSyncedMarkName = "synced";

struct SyncedMark {
  uint64_t sequence = 0;
  uint64_t offset = 0;
};

// nullopt if the file does not exist, because another program wrote the log. {0, 0} if its content is
// invalid, and if the file is a copy.
absl::StatusOr<std::optional<SyncedMark>> ReadSyncedMark(base::FileSystem& fs, const std::string& dir);

// The mark that the original had when the file was copied. nullopt if the file is not known to be a copy.
absl::StatusOr<std::optional<SyncedMark>> ReadCopiedMark(base::FileSystem& fs, const std::string& dir);

// Thread-compatible.
class SyncedMarkWriter {
 public:
  static absl::StatusOr<std::unique_ptr<SyncedMarkWriter>> Open(base::FileSystem& fs, const std::string& dir);

  // Does not sync. Ignores errors, because an old mark is allowed.
  void Write(const SyncedMark& mark);
  absl::Status Sync() { return file_->Sync(); }

 private:
  SyncedMarkWriter(std::unique_ptr<base::File> file, uint64_t id) : file_(std::move(file)), id_(id) {}
  const std::unique_ptr<base::File> file_;
  const uint64_t id_;
};

}  // namespace kvd::wal
