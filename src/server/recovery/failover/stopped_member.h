// A failover without a running member, for the library and for `kvutl take-back` (decision 48).
//
// Thread-safety: a function of its arguments. It blocks on the disk and the network.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/config/config.h"
#include "server/disk/snapshot_file.h"

namespace kvd::server {

struct StoppedFailover {
  bool takes_back = false;                 // the member has shut down for another side
  std::vector<std::string> given_up = {};  // as for CheckNoQuorum
};
// Lets the next start of a stopped member promote it, as `kvctl failover` does for a running one. Returns the
// last revision of its data. Errors: kUnavailable if it runs; kFailedPrecondition if it cannot be promoted;
// errors of CheckNoQuorum, and of reading its data.
absl::StatusOr<int64_t> FailOverStopped(const Config& member, const StoppedFailover& failover, GoOn go_on);

}  // namespace kvd::server
