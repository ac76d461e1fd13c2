// Defragments the database in a data directory of etcd, as etcdutl does.
//
// Thread-safety: a function of its arguments. It takes long.
#pragma once

#include <string>

#include "absl/status/status.h"

namespace kvd::utl {

// Writes a copy of the database `name` without free pages, and replaces the file with it atomically, also behind a
// symbolic link. The copy gets the owner of the file. An etcd that starts meanwhile exits with an error.
// Errors: kFailedPrecondition while etcd runs; kDataLoss for a damaged database; kCancelled after a signal; the
// codes of base::FileSystem. An error does not change the keys in the database.
absl::Status DefragmentEtcdDatabase(const std::string& name);

}  // namespace kvd::utl
