// Keeps RocksDB from deleting the manifest that the file CURRENT names (decision 23). RocksDB before 9.5 can do that
// after it has failed to write a new manifest, and the database does not open without it.
//
// Thread-safety: thread-safe. Errors: those of the wrapped file system.
#pragma once

#include <rocksdb/file_system.h>

#include <string>

namespace kvd::storage {

class RocksGuards final : public rocksdb::FileSystemWrapper {
 public:
  using FileSystemWrapper::FileSystemWrapper;

  const char* Name() const override { return "kvd.Guards"; }
  rocksdb::IOStatus DeleteFile(const std::string& path, const rocksdb::IOOptions& options,
                               rocksdb::IODebugContext* debug) override;
};

}  // namespace kvd::storage
