// Merges the small files of a RocksDB database (docs/decisions/0057-short-lives-leave-little.md). Each close flushes, and
// so adds a table to level 0, and perhaps a file of large values. RocksDB would merge such tables only with the whole
// next level, and such files never.
//
// Thread-safety: any thread, but not beside a step of a reclaim. It blocks for the rewrite of some megabytes.
// Errors: RocksDB's status.
#pragma once

#include <rocksdb/db.h>

#include <atomic>

#include "storage/engine/disk_budget.h"

namespace kvd::storage {

// Does nothing while there are few such files, while RocksDB has a compaction to do, or if the disk has no space above
// its reserve. REQUIRES: `db` has a RocksCompactionGate, and the options of SetRewriteOptions.
rocksdb::Status MergeSmallRocksFiles(rocksdb::DB& db, DiskBudget& budget, const std::atomic<bool>& stop);

}  // namespace kvd::storage
