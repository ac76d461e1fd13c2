// The reclaim (reclaim.h) of a RocksDB database. It first merges tables (rocks_table_plan.h), which shows the garbage
// in the blob files. It then moves the live values out of the blob files with the most garbage.
//
// Thread-safety: as Reclaim. Ownership: borrows all arguments. Errors: `on_error` gets RocksDB's errors, except for a
// lack of disk space.
#pragma once

#include <rocksdb/db.h>

#include <atomic>
#include <functional>
#include <memory>

#include "base/copy_watch.h"
#include "storage/engine/damage.h"
#include "storage/engine/disk_budget.h"
#include "storage/engine/reclaim.h"
#include "storage/engine/writeback_pace.h"

namespace kvd::storage {

// No step begins once `stop` is set. `copies` may be null.
// REQUIRES: `db` has a RocksCompactionGate, and the options of SetRewriteOptions.
std::unique_ptr<Reclaim> NewRocksReclaim(rocksdb::DB& db, ReclaimScope scope, DiskBudget& budget,
                                         WritebackPace& pace, const std::atomic<bool>& stop,
                                         const Damage& damage, base::CopyWatch* copies,
                                         std::function<void(const rocksdb::Status&)> on_error);

}  // namespace kvd::storage
