// Reads the answer to a range request from a view, in slices.
//
// There are three ways to read, with a class for each. RangeReader::ChooseSource picks one:
//
//  - LatestSource: whole records of an interval at the current revision, in key order. It walks over the
//    engine's table kLatest. It serves lists that do not suit the list cache. It compares each slice
//    with the key index.
//  - IndexSource: other requests in key order. It walks over the key index, and looks up each record in the
//    list cache (list_cache.h) or in the engine.
//  - CollectedSource: requests that sort or filter. It collects all keys from the index first, and then looks
//    up the records.
//
// A LatestSource becomes an IndexSource if the store changes while its iterator is released.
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
#include "storage/history_census.h"
#include "storage/index/key_index.h"
#include "storage/reading/view.h"
#include "storage/store.h"
#include "storage/stored_record.h"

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
// For an iterator over the interval's part of the table kLatest. It is not positioned.
IteratorOptions LatestRecordsOf(const base::KeyInterval& interval);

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
  bool keep_cached = true;  // IteratorOptions::keep_cached of new iterators
};

class LatestSource {
 public:
  // `iterator` as in IntervalView; null: opened when needed.
  LatestSource(const RangeQuery& query, std::unique_ptr<EngineIterator> iterator);
  // Opens the iterator, if it is not open. False if the store has changed since the view was opened: the rest
  // has to be read with an IndexSource from next_key() on.
  bool Open();
  std::string next_key() const { return next_.substr(1); }
  // Appends up to `max_keys` records, until `out` has `max_size` bytes or more. Returns their number.
  // REQUIRES: Open() has returned true, and `max_keys` keys are left. The other sources have the same
  // function.
  size_t Next(size_t max_keys, size_t max_size, std::string* out);
  void ReleaseIterator();

 private:
  std::unique_ptr<EngineIterator> NewIterator() const;
  // Aborts unless the index has the same records from next_ up to `last_key`.
  void CompareWithIndex(Tally read, std::string_view last_key) const;

  const RangeQuery& query_;
  std::unique_ptr<EngineIterator> iterator_;
  bool positioned_ = false;  // the iterator is at the next key
  std::string next_;         // the engine key after the last record that was returned
};

class IndexSource {
 public:
  // Starts at `first_key`; empty: at the start of the interval.
  explicit IndexSource(const RangeQuery& query, std::string first_key = {});
  size_t Next(size_t max_keys, size_t max_size, std::string* out);
  void ReleaseIterator() { latest_.reset(); }

 private:
  // Loads at least one more key from the index, if there is one, and about `wanted`.
  void LoadKeys(size_t wanted);
  std::string_view KeyAt(size_t i) const;
  // Appends between one and `max_keys` of the loaded keys, and returns their number.
  size_t AppendSome(size_t max_keys, size_t max_size, LargeRecordBatch& large, std::string* out);
  void AppendRecord(std::string_view key, const KeyVersion& version, std::string* out);
  bool AppendLatest(std::string_view key, const KeyVersion& version, std::string* out);

  const RangeQuery& query_;
  std::vector<KeyVersion> versions_;  // loaded from the index
  std::string keys_;                  // of these versions, one after the other
  std::vector<size_t> key_ends_;      // in keys_
  size_t next_ = 0;                   // in versions_
  std::string resume_;                // the key from which to load the next ones
  bool exhausted_ = false;
  std::unique_ptr<EngineIterator> latest_;  // follows the keys through the table kLatest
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
  void ReleaseIterator() {}

 private:
  struct Key {
    std::string key;
    KeyVersion version;
    std::string record;  // only if the keys are sorted by value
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
  void ChooseSource(std::unique_ptr<EngineIterator> latest);
  // The engine's table kLatest has every record that the view shows.
  bool LatestShowsView();
  size_t ReadFromSource(size_t max_keys, size_t max_size, std::string* out);

  const std::shared_ptr<const StoreImpl> owner_;
  RangeQuery query_;
  const int64_t known_bytes_;  // IntervalSize::bytes
  int64_t count_;
  bool more_ = false;
  int64_t total_ = 0;         // keys to return
  int64_t left_ = 0;          // keys still to return
  uint64_t given_bytes_ = 0;  // returned so far
  uint64_t released_at_ = 0;  // given_bytes_ when the iterator was released last
  std::variant<std::monostate, LatestSource, IndexSource, CollectedSource> source_;
};

}  // namespace kvd::storage
