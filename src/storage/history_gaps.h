// Proves that a scan of the history is complete while a store is opened, when there is no index to compare with.
//
// Above the compact revision the history has every revision, and a revision has every sub revision from 0 on. A
// database that was imported from etcd may have real gaps. So the first missing record of a gap is looked up by
// its key, which does not use an iterator: if the record is there, the scan has skipped it.
//
// Thread-compatible. Ownership: borrows the engine.
#pragma once

#include <cstdint>

#include "storage/engine/engine.h"
#include "storage/records.h"

namespace kvd::storage {

class HistoryGaps {
 public:
  // For a scan that has to return all records after the revision `after`, which is not below the compact
  // revision. It may return earlier ones too.
  HistoryGaps(Engine& engine, int64_t after);

  // Call for each record, in the order of the scan. False if the scan has skipped a record before this one.
  bool Next(Revision revision);
  // Call after the last record. False if the scan has not reached the end of `current_revision`.
  bool Finish(int64_t current_revision);
  // The first revision that the database really lacks; 0 if there is none.
  int64_t first_missing() const { return first_missing_; }

 private:
  bool Exists(Revision revision) const;
  // Whether the engine has the record that follows last_, and that record is below `before`.
  bool HasSuccessor(Revision before) const;

  Engine& engine_;
  const int64_t after_;
  Revision last_;
  int64_t first_missing_ = 0;
};

}  // namespace kvd::storage
