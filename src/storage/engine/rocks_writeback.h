// Keeps RocksDB's flushes and compactions from filling the disk's queue, in which the syncs of the log would wait
// (docs/decisions/0040-paced-writeback.md). Each step of a file's writeback first waits for the step before.
// The database also needs the options of SetSteps.
//
// Thread-safety: the file system is thread-safe. Only one thread at a time may use a file.
// Ownership: the clock must outlive the file system and its files.
// Errors: each call returns the status of the wrapped file system.
#pragma once

#include <rocksdb/file_system.h>
#include <rocksdb/options.h>

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "base/clock.h"
#include "storage/engine/disk_budget.h"
#include "storage/engine/writeback_pace.h"

namespace kvd::storage {

class RocksWriteback final : public rocksdb::FileSystemWrapper {
 public:
  // `before_table`: as in RocksOptions.
  RocksWriteback(const std::shared_ptr<rocksdb::FileSystem>& files, const base::Clock& clock,
                 std::function<absl::Status()> before_table = nullptr)
      : FileSystemWrapper(files), clock_(clock), before_table_(std::move(before_table)) {}

  // Makes a database with `options` leave the writeback to this object, and report when it is behind.
  // `budget` is null for unlimited space.
  void SetSteps(rocksdb::Options& options, std::shared_ptr<DiskBudget> budget) const;
  const std::shared_ptr<WritebackPace>& pace() const { return pace_; }

  const char* Name() const override { return "kvd.Writeback"; }
  rocksdb::IOStatus NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                                    std::unique_ptr<rocksdb::FSWritableFile>* file,
                                    rocksdb::IODebugContext* debug) override;

 private:
  const base::Clock& clock_;
  const std::function<absl::Status()> before_table_;
  const std::shared_ptr<WritebackPace> pace_ = std::make_shared<WritebackPace>();
};

}  // namespace kvd::storage
