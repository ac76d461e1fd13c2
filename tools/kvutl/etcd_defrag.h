// Defragments the database in a data directory of etcd, as etcdutl does.
//
// Thread-safety: a function of its arguments. It takes long.
#pragma once

#include <string>

#include "absl/status/status.h"

namespace kvd::utl {

// Writes a copy of the database at `path` without free pages, and replaces the file with it atomically. The copy
// gets the owner of the file. Errors: kFailedPrecondition while etcd runs; kDataLoss; kCancelled; those of the file
// system. The database is unchanged after an error.
absl::Status DefragmentEtcdDatabase(const std::string& path);

}  // namespace kvd::utl
