// Counts the records of the history, so that a scan of the table kRevision can prove that it is complete.
//
// The key index is ordered by key, and cannot say what lies between two revisions. The census gets the same
// versions as the index, and keeps sums by revision. Consecutive revisions with the same number of records
// share one entry of 32 bytes. Compacted revisions are only part of the total.
//
// Thread-safety: thread-safe. Add is part of a publication (published_state.h). UpTo and RemovedAt need a state in
// which nothing is published, so that no sweep passes their revision.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string_view>

#include "absl/types/span.h"
#include "base/mutex.h"
#include "storage/engine/engine.h"
#include "storage/index/key_index.h"

namespace kvd::storage {

// A summary of some records that does not depend on their order. The sum shows a missing record even if
// another one has taken its place, such as an older version.
struct Tally {
  uint64_t records = 0;
  uint64_t revision_sum = 0;  // of their main revisions, modulo 2^64

  void Add(int64_t revision, uint64_t count = 1) {
    records += count;
    revision_sum += count * static_cast<uint64_t>(revision);
  }
  friend Tally operator+(Tally a, Tally b) {
    return {a.records + b.records, a.revision_sum + b.revision_sum};
  }
  friend Tally operator-(Tally a, Tally b) {
    return {a.records - b.records, a.revision_sum - b.revision_sum};
  }
  friend bool operator==(const Tally&, const Tally&) = default;
};

// Reports damage: the read `what` has found other records than expected.
void FailIncompleteRead(Engine& engine, std::string_view what, Tally read, Tally expected);
inline void CheckComplete(Engine& engine, std::string_view what, Tally read, Tally expected) {
  if (read != expected) FailIncompleteRead(engine, what, read, expected);
}

class HistoryCensus {
 public:
  // Makes the census empty. Revisions below `compact_revision` will only be part of the total.
  void Reset(int64_t compact_revision);
  // Adds all records of one revision, which is higher than all before.
  void Add(int64_t revision, uint64_t records);
  // Writes `deletions`, which delete `versions`, and subtracts them. False if the engine has no disk space.
  bool Remove(absl::Span<const DeadVersion> versions, Engine& engine, WriteBatch& deletions);
  // Frees the entries below a compact revision.
  void ForgetBelow(int64_t revision);

  // The records that were added for the revisions [first, last], removed ones included. Nothing if `first` is
  // forgotten.
  std::optional<Tally> Between(int64_t first, int64_t last) const;

  struct Snapshot {
    std::unique_ptr<EngineSnapshot> engine;
    Tally records;  // those that the request covers
  };
  // While it exists, no Remove runs. It waits for the engine write of a running one, so take it before
  // PublishedState::Frozen: otherwise the next publication, and every reader after that, would wait too.
  class BetweenRemovals {
   public:
    explicit BetweenRemovals(const HistoryCensus& census) : census_(census), lock_(census.removal_mu_) {}

    // An engine snapshot, and its records up to the revision `last`. REQUIRES: `last` is not below the compact
    // revision.
    Snapshot UpTo(int64_t last, Engine& engine) const ABSL_NO_THREAD_SAFETY_ANALYSIS;
    // An engine snapshot, and the records that sweeps have removed from the compact revision. A transaction that
    // changes a key twice has such a record.
    Snapshot RemovedAt(int64_t compact_revision, Engine& engine) const ABSL_NO_THREAD_SAFETY_ANALYSIS;

   private:
    const HistoryCensus& census_;
    base::MutexLock lock_;
  };

 private:
  // From `first` up to the next run, each revision has `records_each` records.
  struct Run {
    int64_t first = 0;
    uint64_t records_each = 0;
    Tally before;  // all records that were added below `first`
  };

  Tally AddedBelow(int64_t revision) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);

  // Held during the engine write of Remove. Commits do not need it.
  mutable base::Mutex removal_mu_ ABSL_ACQUIRED_BEFORE(mu_);
  Tally removed_ ABSL_GUARDED_BY(removal_mu_);
  int64_t highest_removed_ ABSL_GUARDED_BY(removal_mu_) = 0;
  Tally removed_at_highest_ ABSL_GUARDED_BY(removal_mu_);

  mutable base::Mutex mu_;
  std::deque<Run> runs_ ABSL_GUARDED_BY(mu_);
  Tally added_ ABSL_GUARDED_BY(mu_);
  int64_t floor_ ABSL_GUARDED_BY(mu_) = -1;  // revisions below it are forgotten
  int64_t end_ ABSL_GUARDED_BY(mu_) = 0;     // the revision after the last run
};

}  // namespace kvd::storage
