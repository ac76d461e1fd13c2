#include "storage/store_impl.h"

#include <algorithm>
#include <thread>
#include <utility>

#include "base/check.h"
#include "base/sites.h"
#include "storage/range_reader.h"
#include "storage/sweeper.h"
#include "storage/writer.h"

namespace kvd::storage {
namespace {

constexpr size_t kKeysPerWalk = 256;  // keys to visit before the index is unlocked for others
// WriteSomeLatest writes this many records, which takes a millisecond at most.
constexpr size_t kLatestSlice = 256;
// ReduceLatest gives up after this many slices, since a writer may add records as fast as it writes them.
constexpr int kMaxSlices = 200;

StoreError CheckRevision(int64_t revision, int64_t current, int64_t compact) {
  if (revision > current) return StoreError::kFutureRevision;
  if (revision > 0 && revision < compact) return StoreError::kCompacted;
  return StoreError::kNone;
}

// Holds the gate, so that a view can be opened. If `complete_latest`, the engine's table kLatest is complete
// meanwhile, unless the engine has no room.
class ABSL_SCOPED_LOCKABLE ViewGate {
 public:
  ViewGate(const StoreImpl& store, bool complete_latest)
      ABSL_SHARED_LOCK_FUNCTION(store.gate_) ABSL_NO_THREAD_SAFETY_ANALYSIS : store_(store) {
    store.gate_.ReaderLock();
    if (!complete_latest || store.latest_.AllWritten()) return;
    store.gate_.ReaderUnlock();
    // First writes most of the records in slices, so that the exclusive lock is short.
    store.ReduceLatest();
    store.gate_.Lock();
    exclusive_ = true;
    store.WriteAllLatest();
  }
  ~ViewGate() ABSL_UNLOCK_FUNCTION() ABSL_NO_THREAD_SAFETY_ANALYSIS {
    if (exclusive_) {
      store_.gate_.Unlock();
    } else {
      store_.gate_.ReaderUnlock();
    }
  }
  ViewGate(const ViewGate&) = delete;
  ViewGate& operator=(const ViewGate&) = delete;

 private:
  const StoreImpl& store_;
  bool exclusive_ = false;
};

// What a key takes in memory while it is sorted: CollectedSource::Key, and the bytes of a longer key.
constexpr int64_t kSortedKeyBytes = 128;

}  // namespace

StoreImpl::StoreImpl(std::unique_ptr<Engine> engine, base::Executor& background, const StoreOptions& options)
    : engine_(std::move(engine)),
      background_(background),
      options_(options),
      stats_(options.stats != nullptr ? options.stats : std::make_shared<StoreStats>()),
      compaction_hashes_(*engine_, history_census_),
      latest_(options.latest),
      list_cache_(options.list_cache_bytes),
      latest_batch_(engine_->NewBatch()) {}

StoreImpl::~StoreImpl() {
  if (sweeper_) sweeper_->Stop();
  {
    // So that the next start has nothing to restore. If the engine has no room, the next start restores it.
    base::WriterLock gate(gate_);
    WriteAllLatest();
  }
  latest_batch_.reset();
  writer_.reset();  // has a batch of the engine
  engine_.reset();
  if (on_closed_) on_closed_();
}

// --- Views ---

std::optional<View> StoreImpl::OpenView(int64_t revision, bool reads_intervals, StoreError* error) const {
  ViewGate gate(*this, /*complete_latest=*/reads_intervals);
  std::optional<View> view = MakeView(revision, error);
  if (!view || !reads_intervals) return view;
  view->latest_complete = latest_.AllWritten();
  view->snapshot = engine_->TakeSnapshot();
  return view;
}

std::optional<IntervalView> StoreImpl::OpenIntervalView(const RangeArgs& args, bool with_bytes,
                                                        StoreError* error) const {
  const base::KeyInterval interval = base::KeyInterval::FromRequest(args.key, args.range_end);
  const bool reads_records = ReadsRecords(interval, args);
  const bool use_cache = reads_records && !IsCollected(args) && SuitsListCache(interval);
  ViewGate gate(*this, /*complete_latest=*/reads_records && !use_cache);
  std::optional<View> opened = MakeView(args.revision, error);
  if (!opened) return std::nullopt;
  IntervalView range{.view = *std::move(opened)};
  View& view = range.view;
  range.size = Measure(view, interval, with_bytes);
  view.use_list_cache = use_cache;
  if (!reads_records || use_cache) return range;
  view.latest_complete = latest_.AllWritten();
  if (range.size.bytes > static_cast<int64_t>(options_.iterator_bytes)) {
    view.snapshot = engine_->TakeSnapshot();
  } else if (view.latest && view.latest_complete) {
    // Only creates the iterator. Reading from it does not need the gate.
    IteratorOptions options = LatestRecordsOf(interval);
    options.keep_cached = range.size.bytes <= static_cast<int64_t>(options_.cached_read_bytes);
    range.latest = engine_->NewIterator(options);
  }
  return range;
}

bool StoreImpl::SuitsListCache(const base::KeyInterval& interval) const {
  if (KVD_BUGGIFY("storage/list without the cache")) return false;
  base::ReaderLock lock(index_mu_);
  const LiveSum live = index_.SumLive(interval);
  // Such a list walks over the index, which keeps deleted keys until a compaction. All of them may lie in this
  // interval.
  constexpr int64_t kDeletedKeysToWalk = 50'000;
  return list_cache_.Fits(live) && index_.keys() - index_.live_keys() <= kDeletedKeysToWalk + live.keys;
}

std::optional<View> StoreImpl::MakeView(int64_t revision, StoreError* error) const {
  View view;
  view.current = revision_.load(std::memory_order_acquire);
  view.compact = compact_revision_.load(std::memory_order_acquire);
  *error = CheckRevision(revision, view.current, view.compact);
  if (*error != StoreError::kNone) return std::nullopt;
  view.latest = revision <= 0 || revision == view.current;
  view.read_revision = view.latest ? view.current : revision;
  view.pin = pins_.Add(view.read_revision);
  return view;
}

std::optional<View> StoreImpl::ViewAt(const View& view, int64_t revision, StoreError* error) const {
  *error = CheckRevision(revision, view.current, view.compact);
  if (*error != StoreError::kNone) return std::nullopt;
  View other = view.Unpinned();
  other.latest = revision <= 0 || revision == view.read_revision;
  if (other.latest) return other;
  other.read_revision = revision;
  if (view.pending == nullptr) {
    // A compaction may have passed the revision since `view` was opened.
    base::ReaderLock gate(gate_);
    *error = CheckRevision(revision, view.current, compact_revision_.load(std::memory_order_acquire));
    if (*error != StoreError::kNone) return std::nullopt;
    other.pin = pins_.Add(revision);
  }
  return other;
}

View StoreImpl::ViewAfterCommit(const View& view) const {
  View later = view.Unpinned();
  later.pending = nullptr;
  later.pin = pins_.Add(view.read_revision);
  return later;
}

IntervalSize StoreImpl::Measure(const View& view, const base::KeyInterval& interval, bool with_bytes) const {
  if (!view.latest) return {};
  base::ReaderLock lock(index_mu_);
  LiveSum sum;
  if (with_bytes) {
    sum = index_.SumLive(interval);
  } else {
    sum.keys = index_.CountLive(interval);
  }
  if (view.pending == nullptr) {
    if (revision_.load(std::memory_order_acquire) != view.read_revision) return {};
    for (const UnpublishedChange& unpublished : unpublished_) {
      if (interval.Contains(unpublished.key)) sum -= unpublished.change;
    }
  }
  return {sum.keys, with_bytes ? sum.bytes : -1};
}

int64_t StoreImpl::Count(const View& view, const base::KeyInterval& interval) const {
  int64_t count = Measure(view, interval, /*with_bytes=*/false).keys;
  if (count >= 0) return count;
  count = 0;
  ForEachLive(view, interval, [&count](std::string_view, const KeyVersion&) {
    ++count;
    return true;
  });
  return count;
}

std::optional<KeyVersion> StoreImpl::FindLive(const View& view, std::string_view key) const {
  base::ReaderLock lock(index_mu_);
  const KeyVersion* v = index_.Find(key, view.read_revision);
  if (v == nullptr || v->tombstone) return std::nullopt;
  return *v;
}

void StoreImpl::Fetch(const View& view, const KeyVersion& version,
                      absl::FunctionRef<void(std::string_view)> use) const {
  if (view.pending && !view.pending->empty() && version.revision() >= view.pending->front().revision) {
    auto it = std::lower_bound(view.pending->begin(), view.pending->end(), version.revision(),
                               [](const Event& e, const Revision& r) { return e.revision < r; });
    KVD_CHECK(it != view.pending->end() && it->revision == version.revision(), "an event is missing");
    use(it->kv.view());
    return;
  }
  bool found = engine_->Get(RecordTableKey(version), use);
  KVD_CHECK(found, "the index names a revision that the engine does not have");
}

void StoreImpl::ForEachLive(const View& view, const base::KeyInterval& interval,
                            absl::FunctionRef<bool(std::string_view key, const KeyVersion& version)> visit,
                            std::string resume) const {
  std::string next;
  bool stopped = false;
  while (!stopped) {
    base::ReaderLock lock(index_mu_);
    bool exhausted = index_.Walk(
        interval, resume, view.read_revision, kKeysPerWalk,
        [&](std::string_view key, const KeyVersion& version) {
          if (visit(key, version)) return true;
          stopped = true;
          return false;
        },
        &next);
    if (exhausted) return;
    std::swap(resume, next);
  }
}

void StoreImpl::ForEachLatestRecord(
    const View& view, std::string_view what,
    absl::FunctionRef<void(std::string_view key, std::string_view stored, const StoredRecord& record)> visit)
    const {
  auto it = engine_->NewIterator({.lower = TableKey(Table::kLatest, {}),
                                  .upper = TableEnd(Table::kLatest),
                                  .snapshot = view.snapshot.get(),
                                  .keep_cached = false});
  Tally read, expected;
  for (; it->Valid(); it->Next()) {
    StoredRecord record;
    KVD_CHECK(DecodeStored(it->value(), &record), "a stored record does not decode");
    read.Add(record.kv.mod_revision);
    visit(it->key().substr(1), it->value(), record);
  }
  ForEachLive(view, base::KeyInterval::All(), [&expected](std::string_view, const KeyVersion& version) {
    expected.Add(version.mod_main);
    return true;
  });
  CheckComplete(what, read, expected);
}

// The keys that existed at a past revision. The index has no sums for it, so this walks over the first keys of
// the interval. If there are more, it returns a sum that all callers take for a long list.
LiveSum StoreImpl::SumPast(const base::KeyInterval& interval, int64_t revision) const {
  constexpr size_t kCountedKeys = 1100;
  constexpr int64_t kManyKeys = 1 << 20;
  constexpr int64_t kManyBytes = int64_t{1} << 32;
  LiveSum sum;
  std::string rest;
  const bool all = index_.Walk(
      interval, {}, revision, kCountedKeys,
      [&sum](std::string_view, const KeyVersion& version) {
        sum += {1, version.listed_bytes()};
        return true;
      },
      &rest);
  return all ? sum : LiveSum{kManyKeys, kManyBytes};
}

RangeCost StoreImpl::CostOf(const RangeArgs& args, bool with_bytes) const {
  const base::KeyInterval interval = base::KeyInterval::FromRequest(args.key, args.range_end);
  const bool past = args.revision > 0 && args.revision < revision_.load(std::memory_order_acquire);
  const bool by_value = args.sort_target == SortTarget::kValue && !args.count_only;
  LiveSum live, sorted;
  {
    base::ReaderLock lock(index_mu_);
    // SumPast may only say that there are many keys. The present records are a better estimate of what a sort
    // takes.
    if (by_value) sorted = index_.SumLive(interval);
    if (past) {
      live = SumPast(interval, args.revision);
    } else if (with_bytes || by_value) {
      live = index_.SumLive(interval);
    } else {
      live.keys = index_.CountLive(interval);
    }
  }
  RangeCost cost;
  if (past || (!args.count_only && IsCollected(args))) cost.keys_before = live.keys;
  if (args.count_only) return cost;
  const bool cut = args.limit > 0 && args.limit < live.keys;
  cost.keys_given = cut ? args.limit : live.keys;
  if (by_value || !args.keys_only)
    cost.bytes = cut && !by_value ? live.bytes / live.keys * args.limit : live.bytes;
  if (sorted.keys > 0) {
    const int64_t held = args.limit > 0 ? std::min(args.limit, sorted.keys) : sorted.keys;
    cost.held_bytes = kSortedKeyBytes * sorted.keys + sorted.bytes / sorted.keys * held;
  }
  return cost;
}

// --- Latest records ---

bool StoreImpl::WriteDueLatest(size_t changes) const {
  if (!latest_.TakeDue(changes, revision_.load(std::memory_order_acquire), *latest_batch_)) return true;
  return WriteTakenLatest();
}

bool StoreImpl::WriteSomeLatest() const {
  if (!latest_.TakeSome(kLatestSlice, revision_.load(std::memory_order_acquire), *latest_batch_)) return true;
  return WriteTakenLatest();
}

bool StoreImpl::WriteAllLatest() const {
  if (!latest_.TakeAll(revision_.load(std::memory_order_acquire), *latest_batch_)) return true;
  return WriteTakenLatest();
}

bool StoreImpl::WriteTakenLatest() const {
  const bool written = engine_->TryWrite(*latest_batch_);
  latest_batch_->Clear();
  if (written) {
    latest_.MarkWritten();
  } else {
    latest_.PutBack();
  }
  return written;
}

void StoreImpl::CompleteLatest() const {
  while (!TryCompleteLatest()) engine_->WaitForRoom();
}

bool StoreImpl::TryCompleteLatest() const {
  const int64_t target = revision_.load(std::memory_order_acquire);
  for (;;) {
    {
      base::WriterLock gate(gate_);
      if (latest_.WrittenThrough(target)) return true;
      if (!WriteSomeLatest()) return false;
    }
    std::this_thread::yield();
  }
}

void StoreImpl::ReduceLatest() const {
  for (int i = 0; i < kMaxSlices && latest_.unwritten() > 2 * kLatestSlice; ++i) {
    base::WriterLock gate(gate_);
    if (!WriteSomeLatest()) return;
  }
}

void StoreImpl::Publish(const MetaState& state, const std::string* conf_state) {
  {
    base::WriterLock lock(index_mu_);
    revision_.store(state.revision, std::memory_order_release);
    compact_revision_.store(state.compact_revision, std::memory_order_release);
    unpublished_.clear();
  }
  base::MutexLock lock(applied_mu_);
  applied_ = {state.applied_index, state.applied_term};
  if (conf_state != nullptr) conf_state_ = *conf_state;
}

}  // namespace kvd::storage
