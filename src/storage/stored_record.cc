#include "storage/stored_record.h"

#include "base/check.h"
#include "base/protobuf_wire.h"
#include "storage/engine/rocks_engine.h"

namespace kvd::storage {

static_assert(kSeparateValueBytes <= kLargeValueBytes,
              "the engine must keep large values apart from their keys");

void AppendReference(std::string& out, const KeyValueView& kv, int64_t sub, size_t record_size) {
  out.push_back('\0');
  base::AppendVarint(out, static_cast<uint64_t>(sub));
  base::AppendVarint(out, record_size);
  KeyValueView rest = kv;
  rest.value = {};
  AppendKeyValue(out, rest);
}

void AppendReference(std::string& out, std::string_view record, int64_t sub) {
  KeyValueView kv;
  KVD_CHECK(DecodeKeyValue(record, &kv), "a stored record does not decode");
  AppendReference(out, kv, sub, record.size());
}

bool DecodeStored(std::string_view stored, StoredRecord* record) {
  *record = {};
  record->large = IsReference(stored);
  if (!record->large) {
    record->record_size = stored.size();
    return DecodeKeyValue(stored, &record->kv);
  }
  stored.remove_prefix(1);
  uint64_t sub, size;
  if (!base::ReadVarint(&stored, &sub) || !base::ReadVarint(&stored, &size)) return false;
  record->sub = static_cast<int64_t>(sub);
  record->record_size = size;
  return DecodeKeyValue(stored, &record->kv);
}

std::string LargeTableKey(Revision revision) {
  std::string out(1, static_cast<char>(Table::kLarge));
  AppendRevisionKey(out, revision, false);
  return out;
}

std::string ReferencedKey(std::string_view reference) {
  StoredRecord record;
  KVD_CHECK(DecodeStored(reference, &record), "a reference to a large record does not decode");
  return LargeTableKey(record.revision());
}

std::unique_ptr<EngineIterator> IterateLargeRecords(Engine& engine, const EngineSnapshot* snapshot) {
  return engine.NewIterator({.lower = TableKey(Table::kLarge, {}),
                             .upper = TableEnd(Table::kLarge),
                             .snapshot = snapshot,
                             .keep_cached = false,
                             .short_scan = true,  // the table files have only the keys
                             .seek_to_first = false});
}

void UseRecord(Engine& engine, std::string_view stored, const EngineSnapshot* snapshot,
               absl::FunctionRef<void(std::string_view record)> use, Caching caching) {
  if (!TryUseRecord(engine, stored, snapshot, use, caching))
    engine.damage().Report("the engine does not have a large record");
}

bool TryUseRecord(Engine& engine, std::string_view stored, const EngineSnapshot* snapshot,
                  absl::FunctionRef<void(std::string_view record)> use, Caching caching) {
  if (!IsReference(stored)) {
    use(stored);
    return true;
  }
  const std::string key = ReferencedKey(stored);
  return caching == Caching::kKeep ? engine.Get(key, use, snapshot) : engine.GetOnce(key, use, snapshot);
}

}  // namespace kvd::storage
