// Keeps RocksDB's flushes and compactions from filling the disk's queue, in which the syncs of the log would wait
// (docs/decisions/0040-paced-writeback.md). Each step of a file's writeback first waits for the step before.
//
// Thread-safety: thread-safe; each file is used by one thread at a time. Ownership: the clock must outlive this
// object and its files. Errors: those of the wrapped file system.
#pragma once

#include <rocksdb/file_system.h>

#include <cstdint>
#include <memory>
#include <string>

#include "base/clock.h"

namespace kvd::storage {

class RocksWriteback final : public rocksdb::FileSystemWrapper {
 public:
  static constexpr uint64_t kStepBytes = uint64_t{512} << 10;
  // If the waits would keep a file below this rate, the steps become larger.
  static constexpr uint64_t kLeastBytesPerSecond = uint64_t{64} << 20;

  RocksWriteback(const std::shared_ptr<rocksdb::FileSystem>& files, const base::Clock& clock)
      : FileSystemWrapper(files), clock_(clock) {}

  // Makes a database with `options` write in steps of about kStepBytes.
  static void SetSteps(rocksdb::DBOptions& options);

  const char* Name() const override { return "kvd.Writeback"; }
  rocksdb::IOStatus NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                                    std::unique_ptr<rocksdb::FSWritableFile>* file,
                                    rocksdb::IODebugContext* debug) override;

 private:
  const base::Clock& clock_;
};

}  // namespace kvd::storage
