// Repairs the table kLatest of a database that kvd 0.2.0 or older has left behind.
//
// A sweep of these versions could remove the history of a deleted key, tombstone included, while the deletion
// of its latest record was only in memory. After a crash the record is in kLatest, and nothing else is left of
// the key.
//
// Thread-safety: no other thread may use the engine's tables meanwhile.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "storage/engine/engine.h"

namespace kvd::storage {

// A latest record that one pass over the history did not find.
struct OrphanedRecord {
  std::string key;
  int64_t mod_revision = 0;
};

// Deletes the records from kLatest if such a sweep explains every one of them. Otherwise the database is
// damaged: the function then changes nothing and returns false.
bool DeleteOrphanedRecords(Engine& engine, const std::vector<OrphanedRecord>& orphans,
                           int64_t compact_revision);

}  // namespace kvd::storage
