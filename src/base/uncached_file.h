// A file that is read from the disk, not from the page cache, at a pace that the reader sets. A cached page would hide
// damage on the disk, and reading through the cache would evict the pages of other reads. On a file system without
// direct I/O, the file is read through the cache.
//
// Thread-safety: thread-compatible.
#pragma once

#include <cstddef>
#include <memory>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "base/file_system.h"

namespace kvd::base {

// Called before each read from the disk, with its size, which is 256 KiB at most. May block. False cancels the read.
using ReadPace = absl::FunctionRef<bool(size_t bytes)>;

// `pace` must outlive the file. Errors: as in file_system.h. ReadAt returns kCancelled if `pace` returns false, and
// kDataLoss for each error of the disk. The file cannot be changed: kUnimplemented.
absl::StatusOr<std::unique_ptr<File>> OpenUncached(const std::string& path, ReadPace pace);

}  // namespace kvd::base
