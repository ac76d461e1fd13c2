// RocksDB's access to files, with five corrections (decision 23):
//
//  - An exceeded disk quota is a full disk. RocksDB knows only ENOSPC, and would fail for good.
//  - While the process has no free file descriptor, an open waits for up to 10 s. RocksDB would fail for good.
//  - A read fails if its file has become shorter since it was opened. RocksDB's read-ahead buffer does not expect
//    that, and fails an assertion or returns old contents.
//  - A failed read of a table or of large values is repeated. If it keeps failing, the file counts as corrupt.
//  - The manifest that the file CURRENT names is never deleted. RocksDB before 9.5 can delete it after it has
//    failed to write a new manifest, and the database does not open without it.
//
// Thread-safety: thread-safe. Errors: those of the wrapped file system.
#pragma once

#include <rocksdb/file_system.h>

#include <atomic>
#include <memory>
#include <string>

#include "absl/functional/function_ref.h"

namespace kvd::storage {

class RocksGuards final : public rocksdb::FileSystemWrapper {
 public:
  using FileSystemWrapper::FileSystemWrapper;

  const char* Name() const override { return "kvd.Guards"; }
  rocksdb::IOStatus DeleteFile(const std::string& path, const rocksdb::IOOptions& options,
                               rocksdb::IODebugContext* debug) override;
  rocksdb::IOStatus NewRandomAccessFile(const std::string& path, const rocksdb::FileOptions& options,
                                        std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                                        rocksdb::IODebugContext* debug) override;
  rocksdb::IOStatus NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                                    std::unique_ptr<rocksdb::FSWritableFile>* file,
                                    rocksdb::IODebugContext* debug) override;
  rocksdb::IOStatus NewDirectory(const std::string& path, const rocksdb::IOOptions& options,
                                 std::unique_ptr<rocksdb::FSDirectory>* directory,
                                 rocksdb::IODebugContext* debug) override;

 private:
  rocksdb::IOStatus AwaitDescriptor(absl::FunctionRef<rocksdb::IOStatus()> open);

  // The waits since the last successful open. All threads share them, so that many files do not multiply the time.
  std::atomic<int> waits_{0};
};

}  // namespace kvd::storage
