// Holds back RocksDB's own compactions while the largest possible one does not fit above the reserve of the disk. A
// reclaim then does their work in smaller steps (rocks_reclaim.h). The gate also keeps them from running beside such
// a step (decision 23).
//
// Thread-safety: thread-safe. Ownership: the database owns it through its options. Errors: none.
#pragma once

#include <rocksdb/concurrent_task_limiter.h>
#include <rocksdb/db.h>
#include <rocksdb/listener.h>

#include <atomic>
#include <memory>
#include <optional>

#include "absl/base/thread_annotations.h"
#include "base/mutex.h"
#include "storage/engine/disk_budget.h"

namespace kvd::storage {

class RocksCompactionGate final : public rocksdb::EventListener {
 public:
  // The gate is closed until the first Update. `budget` is null for unlimited space.
  static void AddTo(rocksdb::Options& options, std::shared_ptr<DiskBudget> budget);
  // REQUIRES: AddTo has prepared the options of `db`.
  static RocksCompactionGate& Of(rocksdb::DB& db);

  RocksCompactionGate(std::shared_ptr<DiskBudget> budget, int most_level0_files);

  // Compares the files with the free space. Each flush and each compaction does that too.
  void Update(rocksdb::DB& db);
  bool lacks_space() const { return lacks_space_; }

  // Whether a compaction of RocksDB runs, or is due and fits on the disk.
  bool HasWork(rocksdb::DB& db) const;
  // If a compaction was due at the first Update, returns when one has ended, or when none makes progress. An earlier
  // process has then given it up, and later ones might do the same.
  void AwaitInheritedWork(rocksdb::DB& db);

  // Gives a compaction that is due its turn, and then closes the gate until Release. Returns when no compaction runs,
  // or when `stop` is set.
  void Acquire(rocksdb::DB& db, const std::atomic<bool>& stop);
  void Release(rocksdb::DB& db);

  const char* Name() const override;
  void OnFlushBegin(rocksdb::DB* db, const rocksdb::FlushJobInfo&) override { Update(*db); }
  void OnCompactionBegin(rocksdb::DB* db, const rocksdb::CompactionJobInfo& job) override;
  void OnCompactionCompleted(rocksdb::DB* db, const rocksdb::CompactionJobInfo& job) override;

 private:
  const std::shared_ptr<DiskBudget> budget_;
  const size_t most_level0_files_;
  const std::shared_ptr<rocksdb::ConcurrentTaskLimiter> limiter_;
  std::atomic<bool> lacks_space_{false};
  base::Mutex mutex_;
  std::optional<bool> has_inherited_work_ ABSL_GUARDED_BY(mutex_);
  bool acquired_ ABSL_GUARDED_BY(mutex_) = false;
  std::optional<DiskBudget::Loan> running_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::storage
