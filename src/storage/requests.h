// Requests to the store and its responses: etcd's KV requests as plain structures, so that callers need no
// generated protobuf code. String views in a request must outlive the call.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "storage/errors.h"

namespace kvd::storage {

enum class SortOrder { kNone = 0, kAscend = 1, kDescend = 2 };  // RangeRequest.SortOrder
enum class SortTarget {
  kKey = 0,
  kVersion = 1,
  kCreate = 2,
  kMod = 3,
  kValue = 4
};  // RangeRequest.SortTarget

// `key` and `range_end` have the meaning that they have in etcd's requests (KeyInterval::FromRequest). Zero
// means unset.
struct RangeArgs {
  std::string_view key = {};
  std::string_view range_end = {};
  int64_t limit = 0;
  int64_t revision = 0;  // <= 0: the latest
  SortOrder sort_order = SortOrder::kNone;
  SortTarget sort_target = SortTarget::kKey;
  bool keys_only = false;
  bool count_only = false;
  int64_t min_mod_revision = 0;
  int64_t max_mod_revision = 0;
  int64_t min_create_revision = 0;
  int64_t max_create_revision = 0;
  friend bool operator==(const RangeArgs&, const RangeArgs&) = default;
};

struct PutArgs {
  std::string_view key = {};
  std::string_view value = {};
  int64_t lease = 0;
  bool prev_kv = false;
  bool ignore_value = false;
  bool ignore_lease = false;
  friend bool operator==(const PutArgs&, const PutArgs&) = default;
};

struct DeleteRangeArgs {
  std::string_view key = {};
  std::string_view range_end = {};
  bool prev_kv = false;
  friend bool operator==(const DeleteRangeArgs&, const DeleteRangeArgs&) = default;
};

// The response to a read, in slices, for responses that should not be built in memory as a whole. The
// functions return the fields after the response's header, in wire form.
//
// A cursor holds no lock between two calls. The revision that it reads stays readable, also if it is
// compacted meanwhile. Its memory does not grow with the response, unless the request sorts or filters.
//
// Thread-compatible: the thread may change from call to call. Must be destroyed before the store.
class AnswerCursor {
 public:
  virtual ~AnswerCursor() = default;
  // Does a part of the work that comes before the first byte. Call it until it returns true. If *error is not
  // kNone then, there is no response, and the functions below must not be called.
  virtual bool Prepare(StoreError* error) = 0;
  virtual int64_t header_revision() const = 0;
  // The exact size of everything that Read returns, whether it has been read already or not. Takes at most a
  // walk over the keys; it reads records only if they are longer than 512 MB.
  virtual uint64_t total_bytes() const = 0;
  virtual bool done() const = 0;
  // Appends the next part to `out`. Stops at the end of the first record at or beyond `max_bytes`.
  virtual void Read(size_t max_bytes, std::string* out) = 0;
  // Appends the fields that follow the last byte of Read.
  virtual void AppendTail(std::string* out) const = 0;
  // Releases the engine iterator, and with it the memtables that it keeps in memory. Call it before a pause
  // that may be long. The next Read opens another iterator; if the store has changed meanwhile, reading gets
  // slower.
  virtual void ReleaseIterator() = 0;
};

// The response to any KV operation. On the wire it is the header (field 1, which the caller writes, with
// `revision`), followed by `body`: all other fields of the RangeResponse, PutResponse, DeleteRangeResponse or
// TxnResponse in wire form. Operations append to `body`.
struct OpResult {
  StoreError error = StoreError::kNone;
  int64_t revision = 0;    // for the header
  int64_t count = 0;       // Range: the response's count; DeleteRange: deleted keys
  bool more = false;       // Range
  bool succeeded = false;  // Txn
  std::string body;
  // If not null, the body is empty, and this cursor returns it when the response is sent. For transactions
  // with long ranges (StoreOptions::late_range_bytes).
  std::unique_ptr<AnswerCursor> late_body = nullptr;

  bool ok() const { return error == StoreError::kNone; }
};

struct HashResult {
  StoreError error = StoreError::kNone;
  uint32_t hash = 0;
  int64_t compact_revision = 0;  // -1: never compacted
  int64_t hash_revision = 0;     // the last revision that the hash covers
  int64_t current_revision = 0;  // for the header
  // The hash of a compaction (compaction_hash.h). If no key lives at the hashed revision, it differs from the
  // hash that the same data had before the compaction, as in etcd.
  bool of_compaction = false;
};

}  // namespace kvd::storage
