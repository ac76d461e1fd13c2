// Copies what can be read of a damaged database into an empty one: the newest version of each key, and the other tables.
// Each key is in the latest records and in the history, so damage to one of the two usually loses nothing.
//
// Thread-safety: a function of its arguments. It holds the live keys in memory, without their large values.
#pragma once

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "storage/engine/engine.h"

namespace kvd::storage {

// Returns a line for each loss. The history of `to` has gaps, so the caller compacts it. Errors: kDataLoss if the applied
// state cannot be read, or `to` cannot be written.
absl::StatusOr<std::vector<std::string>> Salvage(Engine& from, Engine& to);

}  // namespace kvd::storage
