// Keeps RocksDB's flushes and compactions from filling the disk's queue, in which the syncs of the log would wait
// (docs/decisions/0040-paced-writeback.md). Each step of a file's writeback first waits for the step before.
// The database also needs the options of SetSteps.
//
// Thread-safety: the file system is thread-safe. Only one thread at a time may use a file.
// Ownership: the clock must outlive the file system and its files.
// Errors: each call returns the status of the wrapped file system.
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
