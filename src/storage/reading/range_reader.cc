#include "storage/reading/range_reader.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "base/check.h"
#include "base/protobuf_wire.h"
#include "storage/reading/record_batch.h"
#include "storage/store_impl.h"

namespace kvd::storage {
namespace {

// The keys that IndexSource loads under one lock of the index.
constexpr size_t kLoadedKeys = 256;
// It loads no further key once it has this many bytes of them. A list keeps them while its client does not read.
constexpr size_t kLoadedKeyBytes = size_t{32} << 10;
// Shorter pages would read the same blocks again and again without a cache.
constexpr int64_t kLeastScanPage = 1000;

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

// A buffer that grows step by step is copied several times. `versions` are the first of `keys` keys.
void ReserveFor(absl::Span<const KeyVersion> versions, size_t keys, size_t max_size, std::string* out) {
  size_t size = out->size();
  for (size_t i = 0; i < versions.size() && size < max_size; ++i) {
    size += static_cast<size_t>(versions[i].listed_bytes());
  }
  constexpr size_t kMostGuessedBytes = size_t{1} << 20;
  if (!versions.empty() && size < max_size && max_size <= kMostGuessedBytes) {
    const size_t each = (size - out->size()) / versions.size() + 1;
    size = std::min(size + each * (keys - versions.size()), max_size + 2 * each);
  }
  out->reserve(size + kSpareBytes);
}

std::string_view ValueOf(std::string_view record) {
  KeyValueView kv;
  DecodeKeyValue(record, &kv);
  return kv.value;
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

// --- IndexSource ---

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
  struct Uncached {
    Revision revision;
    size_t begin, end;  // of its field in `out`
  };
  std::vector<Uncached> uncached;
  ListCache* const cache = query_.view.use_list_cache ? &query_.store.list_cache() : nullptr;
  RecordBatch history(query_.store, query_.view, query_.keep_cached, *out);
  const auto append = [out](std::string_view record) { base::AppendBytesField(*out, kKvsField, record); };
  size_t keys = 0;
  while (keys < max_keys && out->size() < max_size && !DamageProbe::Found()) {
    if (next_ == versions_.size()) {
      LoadKeys(max_keys - keys);
      if (keys == 0 && !query_.args.keys_only)
        ReserveFor(absl::MakeConstSpan(versions_).subspan(0, max_keys), max_keys, max_size, out);
    }
    KVD_CHECK(next_ < versions_.size(), "the index has fewer keys than it counted");
    const auto wanted = absl::MakeConstSpan(versions_).subspan(next_, max_keys - keys);
    size_t appended = cache != nullptr ? cache->Append(wanted, max_size, out) : 0;
    if (appended == 0) {
      const size_t begin = out->size();
      if (query_.args.keys_only) {
        AppendKv(KeyOnly(KeyAt(next_), wanted[0]), out);
      } else if (!latest_.Find(KeyAt(next_), wanted[0], query_.keep_cached, append)) {
        history.Append(kKvsField, wanted[0]);
      }
      if (cache != nullptr) uncached.push_back({wanted[0].revision(), begin, out->size()});
      appended = 1;
    }
    next_ += appended;
    keys += appended;
  }
  history.Read();
  if (cache == nullptr || DamageProbe::Found()) return keys;
  for (const auto& [revision, begin, end] : uncached)
    cache->Add(revision, std::string_view(*out).substr(begin, end - begin));
  return keys;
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
  // The owner of a lock is the first of a few or of a million keys. So only the keys that the response may
  // have are copied. They form a heap with the last one at the front.
  const bool keeps_limit = args.limit > 0 && SortsByNumber(args);
  const auto number = [target = args.sort_target](const KeyVersion& v) { return SortNumber(target, v); };
  const auto before = OrderBy(args, [&](const Key& key) { return number(key.version); });
  size_t passed = 0;
  query.store.index().ForEachLive(query.view, query.interval,
                                  [&](std::string_view key, const KeyVersion& version) {
                                    if (!Passes(args, version)) return true;
                                    if (++passed > limit && keeps_limit) {
                                      // Keys come in order, so of two with equal numbers the present one is the first.
                                      if (!IsBefore(args, number(version), number(keys_.front().version)))
                                        return true;
                                      std::pop_heap(keys_.begin(), keys_.end(), before);
                                      keys_.pop_back();
                                    }
                                    keys_.push_back({std::string(key), version, {}});
                                    if (keeps_limit) std::push_heap(keys_.begin(), keys_.end(), before);
                                    return true;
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

// Reads all records, but keeps only the best ones in memory. Once there are enough, they form a heap with the last one of
// their order at its front.
void CollectedSource::SortByValue(size_t keep) {
  const auto before = OrderBy(query_.args, [](const Key& key) { return key.value(); });
  std::vector<Key> best;
  best.reserve(keep);
  const auto offer = [&](Key& key, std::string_view record) {
    const std::string_view value = ValueOf(record);
    const bool is_full = best.size() == keep;
    if (is_full) {
      const std::string_view last = best.front().value();
      if (value == last ? key.key > best.front().key : !IsBefore(query_.args, value, last)) return;
      std::pop_heap(best.begin(), best.end(), before);
      best.pop_back();
    }
    const auto value_at = static_cast<uint32_t>(value.empty() ? 0 : value.data() - record.data());
    best.push_back({std::move(key.key), key.version, std::string(record), value_at,
                    static_cast<uint32_t>(value.size())});
    if (is_full) {
      std::push_heap(best.begin(), best.end(), before);
    } else if (best.size() == keep && keep < keys_.size()) {
      std::make_heap(best.begin(), best.end(), before);
    }
  };
  LatestCursor latest(query_.store, query_.interval);
  std::vector<Key*> others;
  std::vector<KeyVersion> versions;  // of others
  for (Key& key : keys_) {
    const auto use = [&](std::string_view record) { offer(key, record); };
    if (query_.view.IsPending(key.version.revision())) {
      query_.store.Fetch(query_.view, key.version, use);
    } else if (!latest.Find(key.key, key.version, /*keep_cached=*/true, use)) {
      others.push_back(&key);
      versions.push_back(key.version);
    }
  }
  size_t read = 0;
  ReadRecords(query_.store.engine(), versions, /*keep_cached=*/true, [&](size_t i, std::string_view record) {
    offer(*others[i], record);
    ++read;
  });
  if (read < versions.size()) ReportMissingRecord(query_.store.engine());
  std::sort(best.begin(), best.end(), before);
  keys_ = std::move(best);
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
  RecordBatch history(query_.store, query_.view, query_.keep_cached, *out);
  for (; keys < max_keys && out->size() < max_size; ++keys) {
    const Key& key = keys_[next_++];
    if (query_.args.keys_only) {
      AppendKv(key.record.empty() ? KeyOnly(key.key, key.version) : WithoutValue(key.record), out);
    } else if (!key.record.empty()) {
      base::AppendBytesField(*out, kKvsField, key.record);
    } else {
      history.Append(kKvsField, key.version);
    }
  }
  history.Read();
  return keys;
}

// --- RangeReader ---

RangeReader::RangeReader(const StoreImpl& store, IntervalView view, const RangeArgs& args,
                         std::shared_ptr<const StoreImpl> owner)
    : owner_(std::move(owner)),
      query_(store, std::move(view.view), args),
      known_bytes_(view.size.bytes),
      count_(view.size.keys >= 0 ? view.size.keys : store.index().Count(query_.view, query_.interval)) {
  if (!args.count_only && count_ > 0) ChooseSource();
}

void RangeReader::ChooseSource() {
  const RangeArgs& args = query_.args;
  if (IsCollected(args)) {
    const auto& collected = source_.emplace<CollectedSource>(query_);
    more_ = collected.more();
    total_ = left_ = collected.keys();
    return;
  }
  more_ = args.limit > 0 && count_ > args.limit;
  total_ = left_ = more_ ? args.limit : count_;
  if (more_ && total_ >= kLeastScanPage && ReadsRecords(query_.interval, args)) {
    const int64_t live_keys = query_.store.index().Read()->live_keys();
    if (query_.store.list_cache().IsOfFirstScan(total_, live_keys))
      query_.view.use_list_cache = query_.keep_cached = false;
  }
  source_.emplace<IndexSource>(query_);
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
  const size_t wanted = max_keys == 0 ? left : std::min(max_keys, left);
  auto* const index = std::get_if<IndexSource>(&source_);
  const size_t keys = index != nullptr ? index->Next(wanted, max_size, out)
                                       : std::get<CollectedSource>(source_).Next(wanted, max_size, out);
  left_ = DamageProbe::Found() ? 0 : left_ - static_cast<int64_t>(keys);
  given_bytes_ += out->size() - before;
  query_.keep_cached &= given_bytes_ < query_.store.options().cached_read_bytes;
  if (done() || given_bytes_ - released_at_ >= query_.store.options().iterator_bytes) ReleaseIterator();
  return keys;
}

void RangeReader::ReleaseIterator() {
  released_at_ = given_bytes_;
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
