// Records that lists have read recently, encoded as `kvs` fields of a RangeResponse.
//
// A record is found by the revision that wrote it, and never changes. So a write invalidates nothing here: the
// key index tells each list which revisions it needs. Records lie in the order in which they were added. A list
// that is repeated copies whole runs of them with one lookup. The oldest records are evicted first.
//
// Thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/types/span.h"
#include "base/mutex.h"
#include "storage/key_index.h"

namespace kvd::storage {

class ListCache {
 public:
  // `capacity_bytes` includes the bookkeeping. Memory is allocated as records are added.
  explicit ListCache(size_t capacity_bytes);

  // Whether a list of this size is still here when it is repeated. A longer one would evict its own records.
  bool Fits(const LiveSum& list) const;
  // Appends the fields of the first versions to `out`, and returns their number. Stops at a version that is
  // not here, and when `out` has `max_size` bytes or more.
  size_t Append(absl::Span<const KeyVersion> versions, size_t max_size, std::string* out) const;
  // Does nothing for a very large field. REQUIRES: the revision is committed.
  void Add(Revision revision, std::string_view field);

 private:
  struct Record {
    Revision revision;
    size_t end;  // in Block::fields; the next record begins there
  };
  struct Block {
    std::string fields;
    std::vector<Record> records;
  };
  struct Place {
    const Block* block;
    size_t record;
  };
  using Key = std::pair<int64_t, int64_t>;

  void Prefetch(absl::Span<const KeyVersion> versions) const ABSL_SHARED_LOCKS_REQUIRED(mutex_);
  void EvictOldestBlock() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const size_t capacity_bytes_;
  const size_t block_bytes_;
  mutable base::SharedMutex mutex_;
  std::deque<Block> blocks_ ABSL_GUARDED_BY(mutex_);  // oldest first
  absl::flat_hash_map<Key, Place> places_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::storage
