#include "storage/writing/latest_repair.h"

#include <map>
#include <memory>
#include <set>
#include <string_view>

#include "storage/records.h"
#include "storage/stored_record.h"

namespace kvd::storage {
namespace {

// Reads the revision again, with a seek of its own. If the first pass was only incomplete, the keys are live.
bool RevisionLacks(Engine& engine, int64_t revision, const std::set<std::string_view>& keys) {
  auto it = engine.NewIterator({.lower = RevisionTableKey({revision, 0}, false),
                                .upper = RevisionTableKey({revision + 1, 0}, false),
                                .snapshot = nullptr,
                                .keep_cached = false,
                                .short_scan = true});
  for (; it->Valid(); it->Next()) {
    StoredRecord record;
    if (!DecodeStored(it->value(), &record) || keys.contains(record.kv.key)) return false;
  }
  return true;
}

}  // namespace

bool DeleteOrphanedRecords(Engine& engine, const std::vector<OrphanedRecord>& orphans,
                           int64_t compact_revision) {
  std::map<int64_t, std::set<std::string_view>> by_revision;
  for (const OrphanedRecord& orphan : orphans) {
    // The tombstone came after the record, and a sweep removes only tombstones below the compact revision.
    if (orphan.mod_revision + 1 >= compact_revision) return false;
    by_revision[orphan.mod_revision].insert(orphan.key);
  }
  for (const auto& [revision, keys] : by_revision) {
    if (!RevisionLacks(engine, revision, keys)) return false;
  }
  const std::unique_ptr<WriteBatch> batch = engine.NewBatch();
  for (const OrphanedRecord& orphan : orphans) batch->Delete(TableKey(Table::kLatest, orphan.key));
  engine.Write(*batch);
  return true;
}

}  // namespace kvd::storage
