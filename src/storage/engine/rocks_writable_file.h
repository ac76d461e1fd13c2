// A file to which RocksDB appends, without direct I/O and without preallocation. It replaces RocksDB's own class, which
// asserts that fstatfs and sync_file_range succeed on each new file. Debian builds RocksDB with its assertions, so an
// error of a file server would abort the process.
//
// Thread-safety: thread-compatible. Ownership: closes its descriptor. Errors: those that OnFileError returns.
#pragma once

#include <rocksdb/file_system.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>

namespace kvd::storage {

// Makes the status for a system call that has failed with this error number.
using OnFileError = std::function<rocksdb::IOStatus(std::string_view call, int number)>;

// `fd` is open for writing, at the end of its `size` bytes.
std::unique_ptr<rocksdb::FSWritableFile> NewRocksWritableFile(int fd, uint64_t size,
                                                              const rocksdb::FileOptions& options,
                                                              OnFileError on_error);

}  // namespace kvd::storage
