// Reads a snapshot for a simulated network.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "server/node/snapshot_transfer.h"

namespace kvd::sim {

inline absl::StatusOr<std::string> ReadImage(server::SnapshotTransfer::Outgoing& snapshot) {
  std::string bytes;
  for (;;) {
    absl::StatusOr<std::string> next = snapshot.read(4096);
    if (!next.ok()) return next.status();
    if (next->empty()) return bytes;
    bytes += *next;
  }
}

}  // namespace kvd::sim
