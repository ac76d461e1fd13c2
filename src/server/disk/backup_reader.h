// Reads a backup: the file of a SnapshotImage, followed by its SHA-256.
//
// Thread-compatible. Read takes long (snapshot_image.h). Ownership: keeps the image, and borrows the clock.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "base/clock.h"
#include "server/disk/snapshot_image.h"
#include "storage/image/sha256.h"

namespace kvd::server {

class BackupReader {
 public:
  BackupReader(std::shared_ptr<SnapshotImage> image, const base::Clock& clock);

  uint64_t total_bytes() const;  // with the SHA-256
  // Up to `max_bytes` of the file; after the file the SHA-256 as a piece of its own; then an empty piece.
  // Errors: those of SnapshotImage::Reader.
  absl::StatusOr<std::string> Read(size_t max_bytes);
  // An image keeps compacted records on the disk. So a backup that has taken ten minutes gets
  // kResourceExhausted if the member has `no_space`.
  absl::Status CheckDuration(bool no_space) const;

 private:
  const base::Clock& clock_;
  const base::Nanos begun_;
  const uint64_t file_bytes_;
  SnapshotImage::Reader file_;
  storage::image::Sha256Sum digest_;  // of what was read
  bool finished_ = false;
};

}  // namespace kvd::server
