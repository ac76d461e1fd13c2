// Reads a whole file that a user has named, such as a key, a certificate or a file of settings. It may be a pipe, as
// in `--key-file <(command)`. A pipe gives its bytes only once, so the process keeps them: a later read of the same
// path returns them again, unless the pipe has new ones.
//
// Thread-safety: thread-safe. The first read of a pipe blocks until its writer has closed it.
// Errors: as IoError (io_error.h), with EFBIG for more than `max_bytes`.
#pragma once

#include <cstddef>
#include <string>

#include "absl/status/statusor.h"

namespace kvd::base {

class FileSystem;

inline constexpr size_t kMaxUserFileBytes = size_t{16} << 20;

absl::StatusOr<std::string> ReadUserFile(const std::string& path, size_t max_bytes = kMaxUserFileBytes);

// The same, but a regular file is read through `fs`, and so is each file of a simulated file system.
absl::StatusOr<std::string> ReadUserFile(FileSystem& fs, const std::string& path,
                                         size_t max_bytes = kMaxUserFileBytes);

// Whether `path` is a pipe or a device, whose size is not known.
bool IsStream(const std::string& path);

}  // namespace kvd::base
