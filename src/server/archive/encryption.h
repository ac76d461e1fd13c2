// Finds out whether a writer's key fits the archive. One file cannot show that, because it may be damaged.
//
// Thread-safety: a function of its arguments. Errors: those of the target.
#pragma once

#include <cstdint>

#include "absl/status/statusor.h"
#include "server/archive/target.h"

namespace kvd::server::archive {

enum class Encryption {
  kUndecided,  // the archive has no data
  kAsOwn,      // with the key of the target, or without one if that has none
  kNone,       // but the target has a key
  kOtherKey,
};

// The last timeline of the epoch decides, or else the last one of the cluster: a restored cluster has the same secrets.
// It may even have another ID. So for a target without a key, the last timeline of any cluster counts after these.
absl::StatusOr<Encryption> FindEncryption(Target& target, uint64_t cluster_id, uint64_t epoch);

}  // namespace kvd::server::archive
