// Opens a RocksDB database with any version of RocksDB: 11 has removed the functions that return a raw pointer.
// The caller owns *db, which is null after an error. Any thread may call these functions.
#pragma once

#include <rocksdb/db.h>
#include <rocksdb/version.h>

#include <memory>
#include <string>

#include "base/threads.h"

namespace kvd::storage {

enum class RocksAccess { kReadWrite, kReadOnly };

inline rocksdb::Status OpenRocksDatabase(const rocksdb::Options& options, const std::string& path,
                                         rocksdb::DB** db, RocksAccess access = RocksAccess::kReadWrite) {
  const base::SignalsBlocked blocked;  // RocksDB starts its threads here
  const auto open = [&](auto* opened) {
    return access == RocksAccess::kReadOnly ? rocksdb::DB::OpenForReadOnly(options, path, opened)
                                            : rocksdb::DB::Open(options, path, opened);
  };
#if ROCKSDB_MAJOR >= 10
  std::unique_ptr<rocksdb::DB> opened;
  rocksdb::Status status = open(&opened);
  *db = opened.release();
  return status;
#else
  *db = nullptr;
  return open(db);
#endif
}

}  // namespace kvd::storage
