// Reads the position of a database without opening it as a store. It takes no lock and changes no file, so the
// database may be in use, damaged, or another user's.
//
// Thread-safety: a function of its arguments.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "storage/meta.h"

namespace kvd::storage {

// The state of the last flush of the RocksDB in the directory `path`. Errors: kUnavailable with RocksDB's text;
// kDataLoss for a state in another format.
absl::StatusOr<MetaState> PeekRocksState(const std::string& path);

}  // namespace kvd::storage
