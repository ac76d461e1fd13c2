// The key index of a store, shared by the writer, the sweeper and all readers.
//
// The index gets each change of a batch at once. Readers do not see it before the batch is published, because
// their views name a revision.
//
// Thread-safe. Its lock is held for one change, or for a few hundred keys.
#pragma once

#include <atomic>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "base/bytes.h"
#include "base/key_interval.h"
#include "base/mutex.h"
#include "storage/event.h"
#include "storage/index/key_index.h"
#include "storage/index/past_counts.h"
#include "storage/reading/view.h"
#include "storage/store.h"

namespace kvd::storage {

class SharedIndex {
 public:
  // Access to the index, which is locked while the object exists.
  template <typename Index, typename Lock>
  class Locked {
   public:
    Locked(Index& index, base::SharedMutex& mu) : index_(index), lock_(mu) {}
    Index* operator->() const { return &index_; }
    Index& operator*() const { return index_; }

   private:
    Index& index_;
    Lock lock_;
  };
  Locked<const KeyIndex, base::ReaderLock> Read() const ABSL_NO_THREAD_SAFETY_ANALYSIS {
    return {index_, mu_};
  }
  // For changes that leave the live keys as they are, and for opening the store.
  Locked<KeyIndex, base::WriterLock> Change() ABSL_NO_THREAD_SAFETY_ANALYSIS { return {index_, mu_}; }

  // --- The writer. ---
  // Adds the version of an event. `hash` as in KeyIndex::Append.
  void Append(const Event& event, const KeyVersion& version, uint32_t hash);
  // All versions so far are published, and the store is at `revision`.
  void Publish(int64_t revision);
  // What the history has beside the keys. To be called once, before other threads use the index. `raised` ascends.
  void SetLoaded(std::vector<int64_t> raised, bool has_leased_keys);

  // --- Readers. ---
  // The last raised revision (IsRaisedRevision) up to `revision`; 0 if there is none.
  int64_t LastRaised(int64_t revision) const;
  // False: no key has had a lease since the store was opened.
  bool has_leased_keys() const { return has_leased_keys_.load(std::memory_order_relaxed); }
  // The size of the interval in the view.
  IntervalSize Measure(const View& view, const base::KeyInterval& interval, bool with_bytes) const;
  // The number of keys that exist in the interval. Its cost follows the keys that were created or deleted there
  // since the view's revision, except for the further pages of a list (past_counts.h).
  int64_t Count(const View& view, const base::KeyInterval& interval) const;
  // The number of changes in the present batch. A read of an interval may have to examine them all.
  int64_t unpublished() const;
  // The version of `key` that exists in the view.
  std::optional<KeyVersion> FindLive(const View& view, std::string_view key) const;
  // Visits the keys of the interval that exist in the view, in ascending order, until `visit` returns false.
  // Starts at `resume`; empty: at the start of the interval. Unlocks the index from time to time.
  void ForEachLive(const View& view, const base::KeyInterval& interval,
                   absl::FunctionRef<bool(std::string_view key, const KeyVersion& version)> visit,
                   std::string resume = {}) const;
  // Estimates the work of a range request. Without `with_bytes`, `bytes` counts only records that have to be
  // sorted.
  RangeCost CostOf(const RangeArgs& args, bool with_bytes) const;

 private:
  // Readers subtract these from the sums of the index.
  struct UnpublishedChange {
    base::SharedBytes kv;  // owns the bytes of `key`
    std::string_view key;
    LiveSum change;
  };

  LiveSum SumPast(const base::KeyInterval& interval, int64_t revision) const ABSL_SHARED_LOCKS_REQUIRED(mu_);

  mutable base::SharedMutex mu_;
  KeyIndex index_ ABSL_GUARDED_BY(mu_);
  std::vector<UnpublishedChange> unpublished_ ABSL_GUARDED_BY(mu_);
  int64_t published_ ABSL_GUARDED_BY(mu_) = 1;
  mutable PastCounts past_counts_;
  std::vector<int64_t> raised_;
  std::atomic<bool> has_leased_keys_{false};
};

}  // namespace kvd::storage
