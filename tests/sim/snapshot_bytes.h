// Reads a snapshot for a simulated network.
#pragma once

#include <memory>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "server/disk/snapshot_image.h"

namespace kvd::sim {

inline absl::StatusOr<std::string> ReadImage(std::shared_ptr<server::SnapshotImage> image) {
  server::SnapshotImage::Reader reader(std::move(image));
  std::string bytes;
  for (;;) {
    absl::StatusOr<std::string> next = reader.Read(4096);
    if (!next.ok()) return next.status();
    if (next->empty()) return bytes;
    bytes += *next;
  }
}

}  // namespace kvd::sim
