// Reads the answer to a range request from a view, in slices.
//
// The key index says which versions the response has, so no read can be incomplete or meet a deleted key. There are two
// ways to get them:
//
//  - IndexSource: requests in key order. It walks over the index while it reads.
//  - CollectedSource: requests that sort or filter. It collects all keys from the index first.
//
// A record comes from the list cache (list_cache.h), from the latest records (latest_cursor.h), or else from the history
// (record_batch.h).
//
// Thread-compatible. Must be destroyed before the store, unless it owns it.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/key_interval.h"
#include "storage/index/key_index.h"
#include "storage/reading/latest_cursor.h"
#include "storage/reading/view.h"
#include "storage/store.h"

namespace kvd::storage {

// Room in the buffer of a response for its header and its other fields. Without it the buffer would be copied
// to a larger one.
inline constexpr size_t kSpareBytes = 96;

class StoreImpl;

// A key-value pair as a field of RangeResponse, and of DeleteRangeResponse.
inline constexpr int kKvsField = 2;
inline constexpr int kPrevKvsField = 3;

bool HasFilters(const RangeArgs& args);
// True if the response is not in key order, or does not have every key: then all keys are examined before the
// first one can be returned.
bool IsCollected(const RangeArgs& args);
// True if the request reads the records of an interval, not of a single key.
bool ReadsRecords(const base::KeyInterval& interval, const RangeArgs& args);
// True if the response is every record of the interval in key order. The index knows the size of such a
// response.
bool ListsAllRecords(const base::KeyInterval& interval, const RangeArgs& args);

// A request and the view that it reads. The reader and its source share it.
struct RangeQuery {
  RangeQuery(const StoreImpl& store, View view, const RangeArgs& args);
  RangeQuery(const RangeQuery&) = delete;  // args and interval point to the strings
  RangeQuery& operator=(const RangeQuery&) = delete;

  const StoreImpl& store;
  View view;
  const std::string key;
  const std::string range_end;
  const RangeArgs args;
  const base::KeyInterval interval;
  bool keep_cached = true;  // as in IteratorOptions
};

class IndexSource {
 public:
  explicit IndexSource(const RangeQuery& query) : query_(query), latest_(query.store, query.interval) {}
  // Appends up to `max_keys` records, until `out` has `max_size` bytes or more. Returns their number.
  // REQUIRES: `max_keys` keys are left. CollectedSource has the same function.
  size_t Next(size_t max_keys, size_t max_size, std::string* out);
  void ReleaseIterator() { latest_.ReleaseIterator(); }

 private:
  // Loads at least one more key from the index, if there is one, and about `wanted`.
  void LoadKeys(size_t wanted);
  std::string_view KeyAt(size_t i) const;

  const RangeQuery& query_;
  std::vector<KeyVersion> versions_;  // loaded from the index
  std::string keys_;                  // of these versions, one after the other
  std::vector<size_t> key_ends_;      // in keys_
  size_t next_ = 0;                   // in versions_
  std::string resume_;                // the key from which to load the next ones
  bool exhausted_ = false;
  LatestCursor latest_;
};

class CollectedSource {
 public:
  // Collects, filters and sorts the keys.
  explicit CollectedSource(const RangeQuery& query);
  int64_t keys() const { return static_cast<int64_t>(keys_.size()); }
  // There were more keys than the request's limit.
  bool more() const { return more_; }
  uint64_t total_bytes() const;
  size_t Next(size_t max_keys, size_t max_size, std::string* out);

 private:
  struct Key {
    std::string key;
    KeyVersion version;
    // Only if the keys are sorted by value. A comparison must not have to decode the record.
    std::string record;
    uint32_t value_at = 0, value_size = 0;

    std::string_view value() const { return {record.data() + value_at, value_size}; }
  };
  void Sort(size_t keep);
  void SortByValue(size_t keep);

  const RangeQuery& query_;
  std::vector<Key> keys_;
  size_t next_ = 0;
  bool more_ = false;
};

class RangeReader final : public RangeCursor {
 public:
  // `owner`, if not null, keeps `store` alive.
  RangeReader(const StoreImpl& store, IntervalView view, const RangeArgs& args,
              std::shared_ptr<const StoreImpl> owner = nullptr);

  int64_t revision() const override { return query_.view.read_revision; }
  int64_t header_revision() const override { return query_.view.current; }
  int64_t count() const override { return count_; }
  bool more() const override { return more_; }
  bool done() const override { return left_ == 0; }
  bool Prepare(StoreError* error) override;
  uint64_t total_bytes() const override;
  size_t Next(size_t max_keys, size_t max_bytes, std::string* out) override;
  void Read(size_t max_bytes, std::string* out) override { Next(0, max_bytes, out); }
  void AppendTail(std::string* out) const override;
  void ReleaseIterator() override;
  // Appends everything that is left, and the tail.
  void AppendAll(std::string* out);

 private:
  void ChooseSource();

  const std::shared_ptr<const StoreImpl> owner_;
  RangeQuery query_;
  const int64_t known_bytes_;  // IntervalSize::bytes
  int64_t count_;
  bool more_ = false;
  int64_t total_ = 0;         // keys to return
  int64_t left_ = 0;          // keys still to return
  uint64_t given_bytes_ = 0;  // returned so far
  uint64_t released_at_ = 0;  // given_bytes_ when the iterator was released last
  std::variant<std::monostate, IndexSource, CollectedSource> source_;
};

}  // namespace kvd::storage
