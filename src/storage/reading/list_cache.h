// Records that lists have read recently, encoded as `kvs` fields of a RangeResponse.
//
// A record is found by the revision that wrote it, and never changes. So a write invalidates nothing here: the
// key index tells each list which revisions it needs. Records lie in the order in which they were added. A list
// that is repeated copies whole runs of them with one lookup. The oldest records are evicted first.
//
// Thread-safe.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/types/span.h"
#include "base/mutex.h"
#include "storage/index/key_index.h"

namespace kvd::storage {

class ListCache {
 public:
  // `capacity_bytes` includes the bookkeeping. Memory is allocated as records are added.
  explicit ListCache(size_t capacity_bytes);

  // Whether a list of this size is still here when it is repeated. A longer one would evict its own records.
  bool Fits(const LiveSum& list) const;
  // Counts a page of `keys` keys. True until all pages together have had as many keys as the store. Many programs scan
  // their store once after a start, and filling caches would double the time of that.
  bool IsOfFirstScan(int64_t keys, int64_t live_keys) { return paged_keys_.fetch_add(keys) < live_keys; }
  // Appends the fields of the first versions to `out`, and returns their number. Stops at a version that is
  // not here, and when `out` has `max_size` bytes or more.
  size_t Append(absl::Span<const KeyVersion> versions, size_t max_size, std::string* out) const;
  // Does nothing for a very large field. REQUIRES: the revision is committed.
  void Add(Revision revision, std::string_view field);

 private:
  // A revision in 12 bytes, so that it takes 16 together with its end or its place.
  struct Key {
    Key(int64_t main_revision, int64_t sub_revision);
    explicit Key(const KeyVersion& version) : Key(version.mod_main, version.mod_sub) {}
    friend bool operator==(const Key&, const Key&) = default;
    template <typename H>
    friend H AbslHashValue(H state, const Key& key) {
      return H::combine(std::move(state), (uint64_t{key.main_high} << 32) | key.main_low, key.sub);
    }
    uint32_t main_high;
    uint32_t main_low;
    uint32_t sub;
  };
  struct Record {
    Key key;
    uint32_t end;  // in Block::fields; the next record begins there
  };
  struct Block {
    std::string fields;
    std::vector<Record> records;
  };
  struct Place {
    uint16_t block;  // in blocks_
    uint16_t record;
  };

  void Prefetch(absl::Span<const KeyVersion> versions) const ABSL_SHARED_LOCKS_REQUIRED(mutex_);
  void EvictOldestBlock() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const size_t capacity_bytes_;
  const size_t block_bytes_;
  std::atomic<int64_t> paged_keys_{0};
  mutable base::SharedMutex mutex_;
  std::vector<Block> blocks_ ABSL_GUARDED_BY(mutex_);  // a ring: used_ blocks from oldest_ on have records
  size_t oldest_ ABSL_GUARDED_BY(mutex_) = 0;
  size_t used_ ABSL_GUARDED_BY(mutex_) = 0;
  absl::flat_hash_map<Key, Place> places_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::storage
