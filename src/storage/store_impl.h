// The contents of a Store: engine, index, published state. Store::ReplaceWith exchanges them as a whole.
//
// The parts that work on them: Writer (writer.h) applies changes, RangeReader (range_reader.h) reads ranges,
// Sweeper (sweeper.h) removes compacted versions. Views (view.h) are opened here.
//
// Locks, in the order of locking: Sweeper::slice_mu_, gate_, index_mu_, then one of the others: applied_mu_,
// or a lock within pins_, history_census_, compaction_hashes_, latest_ or list_cache_.
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/key_interval.h"
#include "base/mutex.h"
#include "storage/compaction_hash.h"
#include "storage/engine.h"
#include "storage/event.h"
#include "storage/history_census.h"
#include "storage/key_index.h"
#include "storage/latest_records.h"
#include "storage/latest_repair.h"
#include "storage/list_cache.h"
#include "storage/meta.h"
#include "storage/pins.h"
#include "storage/store.h"
#include "storage/store_stats.h"
#include "storage/stored_record.h"
#include "storage/table_census.h"
#include "storage/view.h"

namespace kvd::storage {

class Sweeper;
class Writer;

// The engine key of a version's whole record.
inline std::string RecordTableKey(const KeyVersion& version) {
  return version.large ? LargeTableKey(version.revision())
                       : RevisionTableKey(version.revision(), version.tombstone);
}

class StoreImpl : public std::enable_shared_from_this<StoreImpl> {
 public:
  StoreImpl(std::unique_ptr<Engine> engine, base::Executor& background, const StoreOptions& options);
  ~StoreImpl();

  // --- Opening (open.cc). ---
  // Reads the published state and builds the index.
  absl::Status Load();
  absl::Status EndTrial();
  void ResumeSweep();
  // Adds the changes to the table kLatest that a crash has lost, from the history.
  absl::Status RestoreLatest(const MetaState& state);
  // Builds the index from the tables kLatest and kRevision. If they disagree, the result is an error, and
  // *orphans has the latest records that the history lacks.
  absl::Status LoadIndex(const MetaState& state, std::vector<OrphanedRecord>* orphans);
  void LoadTableCensus();

  // --- Views. ---
  // Opens a view at `revision` (<= 0: the current one). `reads_intervals`: records of whole intervals will be
  // read, not only keys and single records. Returns nothing on an error, and sets *error.
  std::optional<View> OpenView(int64_t revision, bool reads_intervals, StoreError* error) const;
  // Makes a view without an engine snapshot.
  std::optional<View> MakeView(int64_t revision, StoreError* error) const ABSL_SHARED_LOCKS_REQUIRED(gate_);
  // Opens a view for one range request. `with_bytes`: the size in bytes is wanted too.
  std::optional<IntervalView> OpenIntervalView(const RangeArgs& args, bool with_bytes,
                                               StoreError* error) const;
  // Whether a list of the interval's records should be read through list_cache_.
  bool SuitsListCache(const base::KeyInterval& interval) const;
  // A view of the same state at the revision that a request within a transaction names.
  std::optional<View> ViewAt(const View& view, int64_t revision, StoreError* error) const;
  // A view that shows what the writer's `view` shows now, for use after the commit. REQUIRES: the rest of the
  // present transaction changes nothing that is visible at view.read_revision.
  View ViewAfterCommit(const View& view) const;
  // The size of the interval in the view.
  IntervalSize Measure(const View& view, const base::KeyInterval& interval, bool with_bytes) const;
  // The number of keys that exist in the interval. Walks over them if the index's sums do not tell.
  int64_t Count(const View& view, const base::KeyInterval& interval) const;
  // The version of `key` that exists in the view.
  std::optional<KeyVersion> FindLive(const View& view, std::string_view key) const;
  // Calls `use` with the record of a version. REQUIRES: the version is visible in the view.
  void Fetch(const View& view, const KeyVersion& version,
             absl::FunctionRef<void(std::string_view)> use) const;
  // Visits the keys of the interval that exist in the view, in ascending order, until `visit` returns false.
  // Starts at `resume`; empty: at the start of the interval. Unlocks the index from time to time.
  void ForEachLive(const View& view, const base::KeyInterval& interval,
                   absl::FunctionRef<bool(std::string_view key, const KeyVersion& version)> visit,
                   std::string resume = {}) const;
  // Visits all entries of the table kLatest, as stored and decoded, and checks that none is missing. `what` names the
  // read in the log. REQUIRES: view.latest_complete, and the view has an engine snapshot.
  void ForEachLatestRecord(
      const View& view, std::string_view what,
      absl::FunctionRef<void(std::string_view key, std::string_view stored, const StoredRecord& record)>
          visit) const;
  // Estimates the work of a range request. Without `with_bytes`, `bytes` counts only records that have to be
  // sorted.
  RangeCost CostOf(const RangeArgs& args, bool with_bytes) const;
  LiveSum SumPast(const base::KeyInterval& interval, int64_t revision) const
      ABSL_SHARED_LOCKS_REQUIRED(index_mu_);

  // --- Writing latest records to the engine's table kLatest (latest_records.h). ---
  // These four return false if the engine has no room.
  // Writes the records that are due after `changes` more changes.
  bool WriteDueLatest(size_t changes) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(gate_);
  // Writes a few hundred records, due or not.
  bool WriteSomeLatest() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(gate_);
  // Writes all records.
  bool WriteAllLatest() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(gate_);
  // Writes the records that were taken into latest_batch_.
  bool WriteTakenLatest() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(gate_);
  // These three lock the gate for a millisecond at a time, so that commits and reads continue meanwhile.
  // Returns when the table has all changes that were published before the call. Waits for room.
  void CompleteLatest() const ABSL_LOCKS_EXCLUDED(gate_);
  // Like CompleteLatest, but returns false instead of waiting for room.
  bool TryCompleteLatest() const ABSL_LOCKS_EXCLUDED(gate_);
  // Writes until few records are left, or there is no room.
  void ReduceLatest() const ABSL_LOCKS_EXCLUDED(gate_);

  // Makes the writer's changes visible. `conf_state` may be null: unchanged.
  void Publish(const MetaState& state, const std::string* conf_state);

  std::unique_ptr<Engine> engine_;  // never null
  base::Executor& background_;
  const StoreOptions options_;
  const std::shared_ptr<StoreStats> stats_;

  // Shared: opening a view, which needs index and engine at the same revision. Exclusive: the engine write of
  // a commit with its publication, so that a view sees a whole batch or nothing of it.
  mutable base::SharedMutex gate_;
  // Exclusive: one change of the index, or one slice of a sweep.
  mutable base::SharedMutex index_mu_ ABSL_ACQUIRED_AFTER(gate_);
  KeyIndex index_ ABSL_GUARDED_BY(index_mu_);
  // The index already has the changes of the present batch. Readers subtract these from its sums until the
  // batch is published.
  struct UnpublishedChange {
    base::SharedBytes kv;  // owns the bytes of `key`
    std::string_view key;
    LiveSum change;
  };
  std::vector<UnpublishedChange> unpublished_ ABSL_GUARDED_BY(index_mu_);

  // Published in this order, so that a reader that sees an applied index also sees its revision.
  std::atomic<int64_t> revision_{1};
  std::atomic<int64_t> compact_revision_{-1};
  mutable base::Mutex applied_mu_;
  AppliedState applied_ ABSL_GUARDED_BY(applied_mu_);
  std::string conf_state_ ABSL_GUARDED_BY(applied_mu_);

  mutable Pins pins_;
  HistoryCensus history_census_;
  TableCensus table_census_;
  mutable CompactionHashes compaction_hashes_;
  mutable LatestRecords latest_;
  mutable ListCache list_cache_;
  std::unique_ptr<WriteBatch> latest_batch_ ABSL_PT_GUARDED_BY(gate_);
  std::vector<int64_t> raised_revisions_;     // ascending (IsRaisedRevision); set by Load
  std::atomic<bool> has_leased_keys_{false};  // false: no key has had a lease since the store was opened
  std::unique_ptr<Writer> writer_;
  std::shared_ptr<Sweeper> sweeper_;
  absl::AnyInvocable<void()> on_closed_;
};

struct Store::Current {
  mutable base::SharedMutex mu;
  std::shared_ptr<StoreImpl> impl ABSL_GUARDED_BY(mu);
};

}  // namespace kvd::storage
