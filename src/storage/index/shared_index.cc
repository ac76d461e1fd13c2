#include "storage/index/shared_index.h"

#include <algorithm>
#include <utility>

#include "storage/reading/range_reader.h"

namespace kvd::storage {
namespace {

constexpr size_t kKeysPerWalk = 256;    // keys to visit before the index is unlocked for others
constexpr size_t kKeysPerCount = 2048;  // the same for a count, which takes less time for each
// What a key takes in memory while it is sorted: CollectedSource::Key, and the bytes of a longer key.
constexpr int64_t kSortedKeyBytes = 128;

}  // namespace

void SharedIndex::Append(const Event& event, const KeyVersion& version, uint32_t hash) {
  if (version.leased) has_leased_keys_.store(true, std::memory_order_relaxed);
  base::WriterLock lock(mu_);
  const LiveSum change = index_.Append(event.key, version, hash);
  if (change != LiveSum{}) unpublished_.push_back({event.kv, event.key, change});
}

void SharedIndex::Publish(int64_t revision) {
  base::WriterLock lock(mu_);
  published_ = revision;
  unpublished_.clear();
}

void SharedIndex::SetLoaded(std::vector<int64_t> raised, bool has_leased_keys) {
  raised_ = std::move(raised);
  has_leased_keys_ = has_leased_keys;
}

int64_t SharedIndex::LastRaised(int64_t revision) const {
  const auto after = std::upper_bound(raised_.begin(), raised_.end(), revision);
  return after == raised_.begin() ? 0 : *(after - 1);
}

IntervalSize SharedIndex::Measure(const View& view, const base::KeyInterval& interval,
                                  bool with_bytes) const {
  if (!view.latest) return {};
  base::ReaderLock lock(mu_);
  LiveSum sum;
  if (with_bytes) {
    sum = index_.SumLive(interval);
  } else {
    sum.keys = index_.CountLive(interval);
  }
  if (view.pending == nullptr) {
    if (published_ != view.read_revision) return {};
    for (const UnpublishedChange& unpublished : unpublished_) {
      if (interval.Contains(unpublished.key)) sum -= unpublished.change;
    }
  }
  return {sum.keys, with_bytes ? sum.bytes : -1};
}

int64_t SharedIndex::Count(const View& view, const base::KeyInterval& interval) const {
  int64_t count = Measure(view, interval, /*with_bytes=*/false).keys;
  if (count >= 0) return count;
  count = 0;
  if (std::string rest; Read()->CountAt(interval, {}, view.read_revision, kKeysPerCount, &count, &rest))
    return count;
  const auto examine = [&](const base::KeyInterval& part) {
    int64_t keys = 0;
    std::string resume, next;
    while (!Read()->CountAt(part, resume, view.read_revision, kKeysPerCount, &keys, &next))
      std::swap(resume, next);
    return keys;
  };
  return view.pending == nullptr ? past_counts_.Count(interval, view.read_revision, examine)
                                 : examine(interval);
}

int64_t SharedIndex::unpublished() const {
  base::ReaderLock lock(mu_);
  return static_cast<int64_t>(unpublished_.size());
}

std::optional<KeyVersion> SharedIndex::FindLive(const View& view, std::string_view key) const {
  base::ReaderLock lock(mu_);
  const KeyVersion* v = index_.Find(key, view.read_revision);
  if (v == nullptr || v->tombstone) return std::nullopt;
  return *v;
}

void SharedIndex::ForEachLive(const View& view, const base::KeyInterval& interval,
                              absl::FunctionRef<bool(std::string_view key, const KeyVersion& version)> visit,
                              std::string resume) const {
  std::string next;
  bool stopped = false;
  while (!stopped) {
    base::ReaderLock lock(mu_);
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

// The keys that existed at a past revision. The index has no sums for it, so this walks over the first keys of
// the interval. If there are more, it returns a sum that all callers take for a long list.
LiveSum SharedIndex::SumPast(const base::KeyInterval& interval, int64_t revision) const {
  constexpr size_t kCountedKeys = 1100;
  constexpr int64_t kManyKeys = 1 << 20;
  constexpr int64_t kManyBytes = int64_t{1} << 32;
  if (index_.CountLive(interval) > static_cast<int64_t>(kCountedKeys)) return {kManyKeys, kManyBytes};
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

RangeCost SharedIndex::CostOf(const RangeArgs& args, bool with_bytes) const {
  const base::KeyInterval interval = base::KeyInterval::FromRequest(args.key, args.range_end);
  bool past = false;
  const bool by_value = args.sort_target == SortTarget::kValue && !args.count_only;
  LiveSum live, sorted;
  {
    base::ReaderLock lock(mu_);
    past = args.revision > 0 && args.revision < published_;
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
  const bool seeks = args.sort_target == SortTarget::kKey && args.limit > 0 && !HasFilters(args);
  if (!args.count_only && IsCollected(args))
    cost.keys_before = seeks ? std::min(live.keys, args.limit) : live.keys;
  if (past) cost.keys_before = live.keys;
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

}  // namespace kvd::storage
