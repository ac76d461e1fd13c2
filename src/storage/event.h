// A change of one key, and the two interfaces through which the store reports changes.
#pragma once

#include <cstdint>
#include <string_view>

#include "absl/types/span.h"
#include "base/bytes.h"
#include "storage/records.h"

namespace kvd::storage {

// One put or delete. Copies share the encoded record. Thread-safety: immutable once made.
struct Event {
  enum class Type : uint8_t { kPut = 0, kDelete = 1 };  // the values of mvccpb.Event.EventType

  Type type = Type::kPut;
  // The event's mvccpb.KeyValue in wire form. For a delete it has only the key and mod_revision.
  base::SharedBytes kv;
  // A view into `kv`, valid while any copy of `kv` exists.
  std::string_view key;
  Revision revision;
  // Fields of the new version; 0 for a delete.
  int64_t create_revision = 0;
  int64_t version = 0;
  int64_t lease = 0;
  // True if the key existed before this change. PreviousRecords (reading/previous_records.h) then finds the
  // previous record. Set only in events given to a StoreObserver; in events read from history, compare
  // create_revision.
  bool has_previous = false;
  // True if the record lies in the table kLarge. Set only by the store's writer, for its own use.
  bool large = false;
  // The key's record at revision.main - 1, if the store had it in memory; otherwise empty. Set only in events given to a
  // StoreObserver.
  base::SharedBytes previous;

  bool is_create() const { return type == Type::kPut && create_revision == revision.main; }
};

// Is called after every commit, on the apply thread, when readers can already see the commit. Must not call
// ApplyBatch.
class StoreObserver {
 public:
  virtual ~StoreObserver() = default;
  // The events of the write transactions first_revision..last_revision, in order. The span is valid only
  // during the call; its events may be copied.
  virtual void OnCommit(int64_t first_revision, int64_t last_revision, absl::Span<const Event> events) = 0;
  // Store::ReplaceWith has replaced the store's contents, which are now at `current_revision`. The revisions
  // since the last OnCommit are not reported; Store::Events returns them unless they are compacted.
  virtual void OnReplaced(int64_t current_revision) = 0;
};

// The store's access to leases; the lessor implements it. Called on the apply thread, while a batch is
// applied.
class LeaseBinder {
 public:
  virtual ~LeaseBinder() = default;
  virtual bool Exists(int64_t lease) = 0;
  // Attaches the key to `lease`, and detaches it from any other lease. REQUIRES: Exists(lease).
  virtual void Attach(int64_t lease, std::string_view key) = 0;
  // Detaches the key from its lease. Called only for a key whose last version had a lease.
  virtual void Detach(std::string_view key) = 0;
};

}  // namespace kvd::storage
