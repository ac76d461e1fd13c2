// Replaces a file that a user has named for the output: finds the file that a rename has to replace, and keeps its
// owner and mode.
//
// Thread-safety: thread-safe. It uses the machine's file system.
#pragma once

#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace kvd::base {

// Follows symbolic links, also to a file that does not exist yet. Errors: kInvalidArgument for an empty path, a pipe,
// a device or a directory; as IoError (io_error.h).
absl::StatusOr<std::string> FileToReplace(const std::string& path);

// Gives the file `next` the owner, group, mode and ACL of `old`, which it is about to replace. Does nothing if `old`
// does not exist, or is a stranger's file in a directory like /tmp. Errors: as IoError, for example if this process
// may not change the owner; `next` then keeps its mode.
absl::Status CopyOwnerAndMode(const std::string& old, const std::string& next);

}  // namespace kvd::base
