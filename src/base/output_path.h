// Finds the file that a rename has to replace, if a user has named `path` for the output.
//
// Thread-safety: thread-safe. It uses the machine's file system.
#pragma once

#include <string>

#include "absl/status/statusor.h"

namespace kvd::base {

// Follows symbolic links, also to a file that does not exist yet. Errors: kInvalidArgument for an empty path, a pipe,
// a device or a directory; as IoError (io_error.h).
absl::StatusOr<std::string> FileToReplace(const std::string& path);

}  // namespace kvd::base
