// RocksDB's access to its files. Deleted tables, large values and manifests stay on disk while the directory is copied,
// so that the copy is complete (base/late_remover.h).
//
// Thread-safety: thread-safe.
#pragma once

#include <rocksdb/file_system.h>

#include <atomic>
#include <memory>
#include <string>
#include <string_view>

#include "base/copy_watch.h"
#include "base/late_remover.h"
#include "storage/engine/rocks_calls.h"

namespace kvd::storage {

class RocksFiles final : public rocksdb::FileSystemWrapper {
 public:
  // `executor` removes the files, and must outlive the database.
  RocksFiles(const std::shared_ptr<RocksCalls>& calls, base::Executor& executor,
             const std::shared_ptr<base::CopyWatch>& copies);

  // To be called when the database in this directory is open.
  void Watch(const std::string& directory);

  const char* Name() const override { return "kvd"; }
  rocksdb::IOStatus DeleteFile(const std::string& path, const rocksdb::IOOptions& options,
                               rocksdb::IODebugContext* debug) override;
  rocksdb::IOStatus NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                                    std::unique_ptr<rocksdb::FSWritableFile>* file,
                                    rocksdb::IODebugContext* debug) override;
  rocksdb::IOStatus NewRandomAccessFile(const std::string& path, const rocksdb::FileOptions& options,
                                        std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                                        rocksdb::IODebugContext* debug) override;
  rocksdb::IOStatus NewSequentialFile(const std::string& path, const rocksdb::FileOptions& options,
                                      std::unique_ptr<rocksdb::FSSequentialFile>* file,
                                      rocksdb::IODebugContext* debug) override;
  // The disk is full: removes what is deleted.
  void MakeRoom() { remover_.RemoveSoon(); }

 private:
  bool StaysForCopies(std::string_view path) const;

  const std::shared_ptr<base::CopyWatch> copies_;
  base::LateRemover remover_;
  std::atomic<bool> is_open_ = false;
};

}  // namespace kvd::storage
