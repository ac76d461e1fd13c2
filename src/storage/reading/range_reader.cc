#include "storage/reading/range_reader.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "base/check.h"
#include "base/protobuf_wire.h"
#include "storage/store_impl.h"

namespace kvd::storage {
namespace {

// The keys that IndexSource loads under one lock of the index.
constexpr size_t kLoadedKeys = 256;
// It loads no further key once it has this many bytes of them. A list keeps them while its client does not read.
constexpr size_t kLoadedKeyBytes = size_t{32} << 10;

bool Passes(const RangeArgs& a, const KeyVersion& v) {
  if (a.max_mod_revision != 0 && v.mod_main > a.max_mod_revision) return false;
  if (a.min_mod_revision != 0 && v.mod_main < a.min_mod_revision) return false;
  if (a.max_create_revision != 0 && v.create_main > a.max_create_revision) return false;
  if (a.min_create_revision != 0 && v.create_main < a.min_create_revision) return false;
  return true;
}

// The number by which the request sorts.
int64_t SortNumber(SortTarget target, const KeyVersion& version) {
  if (target == SortTarget::kVersion) return version.version;
  return target == SortTarget::kCreate ? version.create_main : version.mod_main;
}

bool SortsByNumber(const RangeArgs& args) {
  return args.sort_target == SortTarget::kVersion || args.sort_target == SortTarget::kCreate ||
         args.sort_target == SortTarget::kMod;
}

template <typename Value>
bool IsBefore(const RangeArgs& args, const Value& a, const Value& b) {
  return args.sort_order == SortOrder::kDescend ? b < a : a < b;
}

// The order of a sorted response. Keys with an equal field are in key order.
template <typename Field>
auto OrderBy(const RangeArgs& args, Field field) {
  return [&args, field](const auto& a, const auto& b) {
    const auto x = field(a), y = field(b);
    return x == y ? a.key < b.key : IsBefore(args, x, y);
  };
}

// The key-value pair of a request for keys only, made from the index. It has no lease, as in etcd.
KeyValueView KeyOnly(std::string_view key, const KeyVersion& v) {
  return {.key = key,
          .create_revision = v.create_main,
          .mod_revision = v.mod_main,
          .version = v.version,
          .value = {},
          .lease = 0};
}

// The same made from the record. It has the lease, as in etcd.
KeyValueView WithoutValue(std::string_view record) {
  KeyValueView kv;
  DecodeKeyValue(record, &kv);
  kv.value = {};
  return kv;
}

// Faster than DecodeKeyValue, because the field comes before the value.
int64_t ModRevisionOf(std::string_view record) {
  constexpr uint32_t kModRevisionField = 3;
  for (base::FieldReader fields(record); fields.Next();) {
    if (fields.field() == kModRevisionField) return static_cast<int64_t>(fields.varint());
  }
  return 0;
}

void AppendKv(const KeyValueView& kv, std::string* out) {
  base::AppendLength(*out, kKvsField, KeyValueSize(kv));
  AppendKeyValue(*out, kv);
}

// The size of the `kvs` field of a version.
uint64_t KvsFieldSize(const RangeQuery& query, std::string_view key, const KeyVersion& version) {
  if (query.args.keys_only) return base::BytesFieldSize(KeyValueSize(KeyOnly(key, version)));
  if (version.record_bytes < KeyVersion::kLongRecord) return base::BytesFieldSize(version.record_bytes);
  uint64_t bytes = 0;
  query.store.Fetch(query.view, version,
                    [&bytes](std::string_view r) { bytes = base::BytesFieldSize(r.size()); });
  return bytes;
}

// A buffer that grows step by step is copied several times.
void ReserveFor(absl::Span<const KeyVersion> versions, size_t max_size, std::string* out) {
  size_t size = out->size();
  for (size_t i = 0; i < versions.size() && size < max_size; ++i) {
    size += static_cast<size_t>(versions[i].listed_bytes());
  }
  out->reserve(size + kSpareBytes);
}

void FetchKv(const RangeQuery& query, const KeyVersion& version, std::string* out) {
  query.store.Fetch(query.view, version,
                    [out](std::string_view record) { base::AppendBytesField(*out, kKvsField, record); });
}

}  // namespace

bool HasFilters(const RangeArgs& a) {
  return a.min_mod_revision != 0 || a.max_mod_revision != 0 || a.min_create_revision != 0 ||
         a.max_create_revision != 0;
}

bool IsCollected(const RangeArgs& a) {
  const bool by_key = a.sort_target == SortTarget::kKey && a.sort_order != SortOrder::kDescend;
  return !by_key || HasFilters(a);
}

bool ReadsRecords(const base::KeyInterval& interval, const RangeArgs& args) {
  return !interval.is_single() && !args.count_only && !args.keys_only;
}

bool ListsAllRecords(const base::KeyInterval& interval, const RangeArgs& args) {
  return ReadsRecords(interval, args) && args.limit <= 0 && !IsCollected(args);
}

IteratorOptions LatestRecordsOf(const base::KeyInterval& interval) {
  IteratorOptions options;
  options.lower = TableKey(Table::kLatest, interval.start());
  options.upper = interval.is_open() ? TableEnd(Table::kLatest) : TableKey(Table::kLatest, interval.end());
  options.short_scan = true;
  options.seek_to_first = false;
  return options;
}

RangeQuery::RangeQuery(const StoreImpl& s, View v, const RangeArgs& a)
    : store(s),
      view(std::move(v)),
      key(a.key),
      range_end(a.range_end),
      args([&] {
        RangeArgs own = a;
        own.key = key;
        own.range_end = range_end;
        return own;
      }()),
      interval(base::KeyInterval::FromRequest(key, range_end)) {}

// --- LatestSource ---

LatestSource::LatestSource(const RangeQuery& query, std::unique_ptr<EngineIterator> iterator)
    : query_(query),
      iterator_(std::move(iterator)),
      next_(TableKey(Table::kLatest, query.interval.start())) {}

std::unique_ptr<EngineIterator> LatestSource::NewIterator() const {
  const StoreImpl& store = query_.store;
  IteratorOptions options = LatestRecordsOf(query_.interval);
  options.snapshot = query_.view.snapshot.get();
  options.keep_cached = query_.keep_cached;
  if (options.snapshot != nullptr) return store.engine().NewIterator(options);
  const PublishedState::Frozen frozen(store.published());
  const bool changed = store.published().revision() != query_.view.read_revision;
  return changed || !store.latest().complete() ? nullptr : store.engine().NewIterator(options);
}

bool LatestSource::Open() {
  if (positioned_) return true;
  if (iterator_ == nullptr) iterator_ = NewIterator();
  if (iterator_ == nullptr) return false;
  iterator_->Seek(next_);
  positioned_ = true;
  return true;
}

size_t LatestSource::Next(size_t max_keys, size_t max_size, std::string* out) {
  Tally read;
  size_t last_bytes = 0;
  LargeRecordBatch large(query_.store.engine(), query_.keep_cached, *out);
  for (; read.records < max_keys && out->size() < max_size; iterator_->Next()) {
    if (!iterator_->Valid()) {
      FailIncompleteRead(query_.store.engine(), "list", read, {.records = max_keys});
      break;
    }
    const std::string_view stored = iterator_->value();
    if (IsReference(stored)) {
      StoredRecord record;
      KVD_CHECK(DecodeStored(stored, &record), "a reference to a large record does not decode");
      large.Append(kKvsField, record.revision(), record.record_size);
      last_bytes = record.record_size;
      read.Add(record.kv.mod_revision);
    } else {
      base::AppendBytesField(*out, kKvsField, stored);
      last_bytes = stored.size();
      read.Add(ModRevisionOf(stored));
    }
  }
  large.Read();
  if (read.records == 0) return 0;
  KeyValueView last;
  DecodeKeyValue(std::string_view(*out).substr(out->size() - last_bytes), &last);
  CompareWithIndex(read, last.key);
  next_.replace(1, std::string::npos, last.key).push_back('\0');
  return read.records;
}

void LatestSource::CompareWithIndex(Tally read, std::string_view last_key) const {
  Tally expected;
  bool same_end = false;
  query_.store.index().ForEachLive(
      query_.view, query_.interval,
      [&](std::string_view key, const KeyVersion& version) {
        expected.Add(version.mod_main);
        if (expected.records < read.records) return true;
        same_end = key == last_key;
        return false;
      },
      next_key());
  if (read != expected || !same_end) FailIncompleteRead(query_.store.engine(), "list", read, expected);
}

void LatestSource::ReleaseIterator() {
  positioned_ = false;
  iterator_.reset();
}

// --- IndexSource ---

IndexSource::IndexSource(const RangeQuery& query, std::string first_key)
    : query_(query), resume_(std::move(first_key)) {}

void IndexSource::LoadKeys(size_t wanted) {
  versions_.clear();
  keys_.clear();
  key_ends_.clear();
  next_ = 0;
  // A walk that has met only deleted keys goes on in full steps.
  for (size_t steps = std::min(wanted, kLoadedKeys); versions_.empty() && !exhausted_; steps = kLoadedKeys) {
    versions_.reserve(steps);
    key_ends_.reserve(steps);
    std::string next;
    query_.store.index().Read()->Walk(
        query_.interval, resume_, query_.view.read_revision, steps,
        [this, &next](std::string_view key, const KeyVersion& version) {
          if (keys_.size() >= kLoadedKeyBytes) {
            next = key;
            return false;
          }
          versions_.push_back(version);
          key_ends_.push_back(keys_.append(key).size());
          return true;
        },
        &next);
    exhausted_ = next.empty();
    resume_ = std::move(next);
  }
}

std::string_view IndexSource::KeyAt(size_t i) const {
  const size_t begin = i == 0 ? 0 : key_ends_[i - 1];
  return std::string_view(keys_).substr(begin, key_ends_[i] - begin);
}

size_t IndexSource::Next(size_t max_keys, size_t max_size, std::string* out) {
  size_t keys = 0;
  LargeRecordBatch large(query_.store.engine(), query_.keep_cached, *out);
  while (keys < max_keys && out->size() < max_size) {
    if (next_ == versions_.size()) {
      LoadKeys(max_keys - keys);
      if (keys == 0 && !query_.args.keys_only)
        ReserveFor(absl::MakeConstSpan(versions_).subspan(0, max_keys), max_size, out);
    }
    KVD_CHECK(next_ < versions_.size(), "the index has fewer keys than it counted");
    const size_t appended = AppendSome(max_keys - keys, max_size, large, out);
    next_ += appended;
    keys += appended;
  }
  large.Read();
  return keys;
}

size_t IndexSource::AppendSome(size_t max_keys, size_t max_size, LargeRecordBatch& large, std::string* out) {
  const KeyVersion& version = versions_[next_];
  if (query_.args.keys_only) {
    AppendKv(KeyOnly(KeyAt(next_), version), out);
  } else if (!query_.view.use_list_cache) {
    if (version.large && version.record_bytes < KeyVersion::kLongRecord && !query_.interval.is_single() &&
        query_.view.pending == nullptr) {
      large.Append(kKvsField, version.revision(), version.record_bytes);
    } else {
      AppendRecord(KeyAt(next_), version, out);
    }
  } else {
    ListCache& cache = query_.store.list_cache();
    const size_t found = cache.Append(absl::MakeConstSpan(versions_).subspan(next_, max_keys), max_size, out);
    if (found > 0) return found;
    const size_t begin = out->size();
    AppendRecord(KeyAt(next_), version, out);
    if (out->size() > begin) cache.Add(version.revision(), std::string_view(*out).substr(begin));
  }
  return 1;
}

// Most records of a list are the latest ones of their keys, also at an old revision. An iterator over the
// latest records finds them in order, much faster than one lookup for each.
void IndexSource::AppendRecord(std::string_view key, const KeyVersion& version, std::string* out) {
  // The engine's table does not have the most recent changes yet.
  const LatestRecords::Found recent = query_.store.latest().Find(key);
  if (recent.answer == LatestRecords::Answer::kLive && recent.mod_revision == version.mod_main) {
    return base::AppendBytesField(*out, kKvsField, recent.record.view());
  }
  const bool try_latest = recent.answer == LatestRecords::Answer::kUnknown && !query_.interval.is_single() &&
                          query_.view.pending == nullptr && !version.large;
  if (!try_latest || !AppendLatest(key, version, out)) FetchKv(query_, version, out);
}

// False if the latest record of the key is not the wanted version.
bool IndexSource::AppendLatest(std::string_view key, const KeyVersion& version, std::string* out) {
  constexpr int kSteps = 8;  // keys to step over before a seek is faster
  const std::string wanted = TableKey(Table::kLatest, key);
  if (latest_ == nullptr) {
    IteratorOptions options = LatestRecordsOf(query_.interval);
    options.snapshot = query_.view.snapshot.get();
    options.keep_cached = query_.keep_cached;
    latest_ = query_.store.engine().NewIterator(options);
    latest_->Seek(wanted);
  }
  for (int i = 0; i < kSteps && latest_->Valid() && latest_->key() < wanted; ++i) latest_->Next();
  if (latest_->Valid() && latest_->key() < wanted) latest_->Seek(wanted);
  if (!latest_->Valid() || latest_->key() != wanted) return false;
  StoredRecord stored;
  DecodeStored(latest_->value(), &stored);
  if (stored.large || stored.kv.mod_revision != version.mod_main) return false;
  base::AppendBytesField(*out, kKvsField, latest_->value());
  return true;
}

// --- CollectedSource ---

CollectedSource::CollectedSource(const RangeQuery& query) : query_(query) {
  const RangeArgs& args = query.args;
  constexpr size_t kAll = std::numeric_limits<size_t>::max();
  const size_t limit = args.limit > 0 ? static_cast<size_t>(args.limit) : kAll;
  if (args.sort_target == SortTarget::kKey && args.sort_order == SortOrder::kDescend) {
    const auto take = [&](std::string_view key, const KeyVersion& version) {
      if (!Passes(args, version)) return true;
      more_ = keys_.size() == limit;
      if (!more_) keys_.push_back({std::string(key), version, {}});
      return !more_;
    };
    std::string below;
    for (bool done = false; !done;)
      done = query.store.index().Read()->WalkBack(query.interval, query.view.read_revision, kLoadedKeys, take,
                                                  &below);
    return;
  }
  // As in etcd: without an order and without filters, only the first limit + 1 keys are sorted.
  const bool cut_before_sort = args.sort_order == SortOrder::kNone && !HasFilters(args);
  const size_t wanted = cut_before_sort && args.limit > 0 ? limit + 1 : kAll;
  // The owner of a lock is the first of a few or of a million keys. So only the keys that the response may
  // have are copied. They form a heap with the last one at the front.
  const bool keeps_limit = args.limit > 0 && !cut_before_sort && SortsByNumber(args);
  const auto number = [target = args.sort_target](const KeyVersion& v) { return SortNumber(target, v); };
  const auto before = OrderBy(args, [&](const Key& key) { return number(key.version); });
  size_t seen = 0, passed = 0;
  query.store.index().ForEachLive(query.view, query.interval,
                                  [&](std::string_view key, const KeyVersion& version) {
                                    ++seen;
                                    if (!Passes(args, version)) return seen < wanted;
                                    if (++passed > limit && keeps_limit) {
                                      // Keys come in order, so of two with equal numbers the present one is the first.
                                      if (!IsBefore(args, number(version), number(keys_.front().version)))
                                        return seen < wanted;
                                      std::pop_heap(keys_.begin(), keys_.end(), before);
                                      keys_.pop_back();
                                    }
                                    keys_.push_back({std::string(key), version, {}});
                                    if (keeps_limit) std::push_heap(keys_.begin(), keys_.end(), before);
                                    return seen < wanted;
                                  });
  more_ = passed > limit;
  Sort(std::min(limit, keys_.size()));
}

// Sorts the keys, and removes all but the first `keep`.
void CollectedSource::Sort(size_t keep) {
  const SortTarget target = query_.args.sort_target;
  switch (target) {
    case SortTarget::kKey:
      break;
    case SortTarget::kVersion:
    case SortTarget::kCreate:
    case SortTarget::kMod:
      std::partial_sort(
          keys_.begin(), keys_.begin() + static_cast<ptrdiff_t>(keep), keys_.end(),
          OrderBy(query_.args, [target](const Key& key) { return SortNumber(target, key.version); }));
      break;
    case SortTarget::kValue:
      SortByValue(keep);
      break;
  }
  keys_.resize(keep);
}

// Reads all records, but keeps only the best ones in memory: the first `keep` keys are a heap, with the last
// one of their order at its front.
void CollectedSource::SortByValue(size_t keep) {
  const auto before = OrderBy(query_.args, [](const Key& key) {
    KeyValueView kv;
    DecodeKeyValue(key.record, &kv);
    return kv.value;
  });
  const auto begin = keys_.begin();
  const auto end = begin + static_cast<ptrdiff_t>(keep);
  for (auto key = begin; key != keys_.end(); ++key) {
    query_.store.Fetch(query_.view, key->version,
                       [&key](std::string_view record) { key->record.assign(record); });
    if (key < end) {
      std::push_heap(begin, key + 1, before);
    } else if (keep > 0 && before(*key, *begin)) {
      std::pop_heap(begin, end, before);
      std::swap(*key, *(end - 1));
      std::push_heap(begin, end, before);
    }
    if (key >= end) std::string().swap(key->record);  // an assignment would keep the memory
  }
  std::sort_heap(begin, end, before);
}

uint64_t CollectedSource::total_bytes() const {
  uint64_t bytes = 0;
  for (const Key& key : keys_) {
    bytes += key.record.empty() || !query_.args.keys_only
                 ? KvsFieldSize(query_, key.key, key.version)
                 : base::BytesFieldSize(KeyValueSize(WithoutValue(key.record)));
  }
  return bytes;
}

size_t CollectedSource::Next(size_t max_keys, size_t max_size, std::string* out) {
  size_t keys = 0;
  for (; keys < max_keys && out->size() < max_size; ++keys) {
    const Key& key = keys_[next_++];
    if (query_.args.keys_only) {
      AppendKv(key.record.empty() ? KeyOnly(key.key, key.version) : WithoutValue(key.record), out);
    } else if (!key.record.empty()) {
      base::AppendBytesField(*out, kKvsField, key.record);
    } else {
      FetchKv(query_, key.version, out);
    }
  }
  return keys;
}

// --- RangeReader ---

RangeReader::RangeReader(const StoreImpl& store, IntervalView view, const RangeArgs& args,
                         std::shared_ptr<const StoreImpl> owner)
    : owner_(std::move(owner)),
      query_(store, std::move(view.view), args),
      known_bytes_(view.size.bytes),
      count_(view.size.keys >= 0 ? view.size.keys : store.index().Count(query_.view, query_.interval)) {
  if (!args.count_only && count_ > 0) ChooseSource(std::move(view.latest));
}

void RangeReader::ChooseSource(std::unique_ptr<EngineIterator> latest) {
  const RangeArgs& args = query_.args;
  if (IsCollected(args)) {
    const auto& collected = source_.emplace<CollectedSource>(query_);
    more_ = collected.more();
    total_ = left_ = collected.keys();
    return;
  }
  more_ = args.limit > 0 && count_ > args.limit;
  total_ = left_ = more_ ? args.limit : count_;
  if (ReadsRecords(query_.interval, args) && LatestShowsView()) {
    source_.emplace<LatestSource>(query_, std::move(latest));
  } else {
    source_.emplace<IndexSource>(query_);
  }
}

bool RangeReader::LatestShowsView() {
  View& view = query_.view;
  if (view.latest && view.pending != nullptr && view.pending->empty()) {
    // The writer reads before the first change of its batch. No other thread can add changes meanwhile.
    view.latest_complete = query_.store.latest().WriteAll();
  }
  return view.latest && view.latest_complete;
}

bool RangeReader::Prepare(StoreError* error) {
  *error = StoreError::kNone;
  return true;
}

uint64_t RangeReader::total_bytes() const {
  if (known_bytes_ >= 0 && known_bytes_ < KeyVersion::kLongRecord) return static_cast<uint64_t>(known_bytes_);
  if (const auto* collected = std::get_if<CollectedSource>(&source_)) return collected->total_bytes();
  uint64_t bytes = 0;
  int64_t left = total_;
  if (left == 0) return 0;
  query_.store.index().ForEachLive(query_.view, query_.interval,
                                   [&](std::string_view key, const KeyVersion& version) {
                                     bytes += KvsFieldSize(query_, key, version);
                                     return --left > 0;
                                   });
  KVD_CHECK(left == 0, "the index has fewer keys than it counted");
  return bytes;
}

size_t RangeReader::Next(size_t max_keys, size_t max_bytes, std::string* out) {
  if (done()) return 0;
  const size_t before = out->size();
  const auto left = static_cast<size_t>(left_);
  constexpr size_t kNoLimit = std::numeric_limits<size_t>::max();
  const size_t max_size = max_bytes == 0 || max_bytes > kNoLimit - before ? kNoLimit : before + max_bytes;
  const size_t keys = ReadFromSource(max_keys == 0 ? left : std::min(max_keys, left), max_size, out);
  left_ = DamageProbe::Found() ? 0 : left_ - static_cast<int64_t>(keys);
  given_bytes_ += out->size() - before;
  query_.keep_cached = given_bytes_ < query_.store.options().cached_read_bytes;
  if (done() || given_bytes_ - released_at_ >= query_.store.options().iterator_bytes) ReleaseIterator();
  return keys;
}

size_t RangeReader::ReadFromSource(size_t max_keys, size_t max_size, std::string* out) {
  if (auto* latest = std::get_if<LatestSource>(&source_)) {
    if (latest->Open()) return latest->Next(max_keys, max_size, out);
    source_.emplace<IndexSource>(query_, latest->next_key());
  }
  if (auto* index = std::get_if<IndexSource>(&source_)) return index->Next(max_keys, max_size, out);
  return std::get<CollectedSource>(source_).Next(max_keys, max_size, out);
}

void RangeReader::ReleaseIterator() {
  released_at_ = given_bytes_;
  if (auto* latest = std::get_if<LatestSource>(&source_)) latest->ReleaseIterator();
  if (auto* index = std::get_if<IndexSource>(&source_)) index->ReleaseIterator();
}

void RangeReader::AppendTail(std::string* out) const {
  base::AppendInt64Field(*out, 3, more_ ? 1 : 0);
  base::AppendInt64Field(*out, 4, count_);
}

void RangeReader::AppendAll(std::string* out) {
  while (!done()) Next(0, 0, out);
  AppendTail(out);
}

}  // namespace kvd::storage
