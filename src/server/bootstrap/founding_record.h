// What the data directory tells about the right of a member without a log to found a cluster
// (cluster_wait.h):
//
//   member/founding          the member may take its founding ID. Exists only until the member has a log
//   member.removed/          the member has left a cluster, and never founds one
//   member.removed/peers     the peer URLs of the other members at that time, one in each line
//
// Only this folder includes it. Thread-compatible. Ownership: borrows its arguments. Errors: those of the
// file system.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "base/file_system.h"
#include "server/config/config.h"

namespace kvd::server::bootstrap_internal {

class FoundingRecord {
 public:
  FoundingRecord(const Config& config, base::FileSystem& fs) : config_(config), fs_(fs) {}

  // Whether SetReady was called with these IDs, and Clear was not called since.
  absl::StatusOr<bool> IsReady(uint64_t cluster_id, uint64_t member_id) const;
  // Durable when it returns. REQUIRES: the member directory exists.
  absl::Status SetReady(uint64_t cluster_id, uint64_t member_id);
  // Durable when it returns. Writes nothing if there is no record.
  absl::Status Clear();

  // The peer URLs in member.removed, which may have none. No value if that directory does not exist.
  absl::StatusOr<std::optional<std::vector<std::string>>> LastPeers() const;

 private:
  std::string ReadyFile() const;

  const Config& config_;
  base::FileSystem& fs_;
};

}  // namespace kvd::server::bootstrap_internal
