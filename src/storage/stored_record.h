// The form in which the tables kRevision (history) and kLatest hold a record.
//
// A record with a small value is stored as it is: an mvccpb.KeyValue. A record with a large value lies in the
// table kLarge, under its revision, and the two other tables hold a reference to it: the record without its
// value. So a large value is on disk once. Compactions of the latest records do not copy it, and reads that
// need only keys and versions do not load it, such as opening the store.
//
// Format of a reference: a zero byte, with which no record begins; the sub revision and the size of the whole
// record, as varints; the mvccpb.KeyValue without its value.
//
// Thread-safety: pure functions and values.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "storage/records.h"

namespace kvd::storage {

class Engine;
class EngineIterator;
class EngineSnapshot;

// The default size from which a value is large. At this size, looking up each value separately takes a list
// no longer than reading the values in line (measured in decision 14).
inline constexpr size_t kLargeValueBytes = 8192;

// A decoded entry of kRevision or kLatest.
struct StoredRecord {
  KeyValueView kv;         // without the value if `large`
  bool large = false;      // the entry is a reference
  int64_t sub = 0;         // the sub revision, if `large`
  size_t record_size = 0;  // bytes of the whole record

  // Where the whole record lies. REQUIRES: large.
  Revision revision() const { return {kv.mod_revision, sub}; }
};

void AppendReference(std::string& out, const KeyValueView& kv, int64_t sub, size_t record_size);
// Appends the reference to `record`, which must be a valid KeyValue message.
void AppendReference(std::string& out, std::string_view record, int64_t sub);
// False if the bytes are neither a record nor a reference.
bool DecodeStored(std::string_view stored, StoredRecord* record);
inline bool IsReference(std::string_view stored) {
  return !stored.empty() && stored.front() == '\0';
}

// The engine key of a record in kLarge.
std::string LargeTableKey(Revision revision);
// The same for the record of a reference. REQUIRES: IsReference(reference).
std::string ReferencedKey(std::string_view reference);
// An iterator of kLarge that leaves the block cache as it is. Seek has to come first.
std::unique_ptr<EngineIterator> IterateLargeRecords(Engine& engine, const EngineSnapshot* snapshot);

// Whether the engine's cache keeps a large record that is read. kSkip is for passes over all latest records.
enum class Caching { kKeep, kSkip };

// Calls `use` with the whole record: `stored` itself, or the record that it refers to, read from `snapshot`
// (null: the present state of the engine). REQUIRES: the snapshot or a pin (pins.h) protects the record from
// sweeps.
void UseRecord(Engine& engine, std::string_view stored, const EngineSnapshot* snapshot,
               absl::FunctionRef<void(std::string_view record)> use, Caching caching = Caching::kKeep);
// Like UseRecord, for a record that nothing protects: returns false if a sweep has removed it.
bool TryUseRecord(Engine& engine, std::string_view stored, const EngineSnapshot* snapshot,
                  absl::FunctionRef<void(std::string_view record)> use, Caching caching = Caching::kKeep);

}  // namespace kvd::storage
