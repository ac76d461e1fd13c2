// Chooses the rewrites that bring RocksDB's table files down to the last level, where dead data are dropped.
//
// A file of level 0 spans all keys, so merging it rewrites the whole next level. If that is too much for one step, the
// file first goes to an empty level in between, in pieces. Each piece is then merged with the few files below it.
//
// Thread-safety: thread-compatible. Ownership: the results point into the metadata. Sizes are in bytes. Errors: none.
#pragma once

#include <rocksdb/db.h>

#include <cstdint>
#include <optional>
#include <vector>

#include "storage/engine/reclaim.h"
#include "storage/engine/rocks_rewrite.h"

namespace kvd::storage {

// The database before a step.
struct RocksStepState {
  rocksdb::ColumnFamilyMetaData meta;
  std::optional<rocksdb::SequenceNumber> oldest_snapshot;
  bool lacks_space = false;  // for RocksDB's own compactions
  uint64_t step_bytes = 0;   // a step is larger only if it cannot be divided
  uint64_t file_bytes = 0;   // of new table files
};

class RocksTablePlan {
 public:
  RocksTablePlan(rocksdb::DB& db, ReclaimScope scope);

  // The rewrites that could come next, the best one first. Empty: the tables have no dead data left in the scope.
  std::vector<TableRewrite> Needed(const RocksStepState& state);
  // The next files of the last level that ReclaimScope::kAll has not rewritten. They have no known dead data.
  std::optional<TableRewrite> Optional(const RocksStepState& state) const;
  // Whether an engine snapshot keeps dead data of the scope.
  bool IsPinned(const RocksStepState& state) const;
  // Whether the file, of any kind, existed when the plan was made.
  bool IsOld(uint64_t file_number) const { return file_number <= last_old_file_; }
  // Whether pieces of level 0 are under way. RocksDB must not compact meanwhile: it would go on using their level, and
  // write all later data once more.
  bool uses_extra_level() const { return uses_extra_level_; }

 private:
  bool IsOverfull(const RocksStepState& state, size_t level) const;
  bool HasLevel0Work(const RocksStepState& state);
  std::optional<TableRewrite> FromLevel0(const RocksStepState& state);
  void AddFromLevel(const RocksStepState& state, size_t level, bool all_files,
                    std::vector<TableRewrite>& rewrites) const;

  const rocksdb::Options options_;
  const ReclaimScope scope_;
  const rocksdb::SequenceNumber last_old_write_;
  uint64_t last_old_file_ = 0;
  rocksdb::SequenceNumber level0_end_ = 0;  // writes before this one have to leave level 0
  bool uses_extra_level_ = false;
};

}  // namespace kvd::storage
