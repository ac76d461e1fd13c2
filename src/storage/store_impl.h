// The contents of a Store: its engine, and the parts that keep state beside it. Store::ReplaceWith exchanges them
// as a whole. Each part has its own lock. This class opens the views (view.h) that join them.
//
// Writer (writer.h) applies changes, RangeReader (range_reader.h) reads ranges, and Sweeper (sweeper.h) removes
// compacted versions. Reclaimer (reclaimer.h) frees their disk space.
//
// Locks, in the order of locking: a slice of the sweeper, PublishedState::BetweenCommits, the LatestTable,
// HistoryCensus::BetweenRemovals, PublishedState::Frozen, the SharedIndex, then one of the others. A commit writes to
// the engine under the second or the third, and the sweeper under the fourth. Ranges, transactions and watchers wait for
// none of these, except that hashes and events from the compact revision wait for the sweeper's write.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "base/key_interval.h"
#include "base/mutex.h"
#include "storage/compaction/compaction_hash.h"
#include "storage/engine/engine.h"
#include "storage/history_census.h"
#include "storage/index/shared_index.h"
#include "storage/published_state.h"
#include "storage/reading/list_cache.h"
#include "storage/reading/view.h"
#include "storage/store.h"
#include "storage/store_stats.h"
#include "storage/stored_record.h"
#include "storage/table_census.h"
#include "storage/writing/latest_table.h"

namespace kvd::storage {

class Reclaimer;
class Sweeper;
class Writer;

// The engine key of a version's whole record.
inline std::string RecordTableKey(const KeyVersion& version) {
  return version.large ? LargeTableKey(version.revision())
                       : RevisionTableKey(version.revision(), version.tombstone);
}

inline void ReportMissingRecord(Engine& engine) {
  engine.damage().Report("the index names a revision that the engine does not have");
}

class StoreImpl : public std::enable_shared_from_this<StoreImpl> {
 public:
  StoreImpl(std::unique_ptr<Engine> engine, base::Executor& background, const StoreOptions& options);
  ~StoreImpl();

  // Publishes the state that was loaded into the parts (open.cc), and makes the writer and the sweeper.
  void Begin(const MetaState& state, const std::string& conf_state);
  // `on_closed` runs when the engine is closed.
  void OnClosed(absl::AnyInvocable<void()> on_closed) { closer_.task = std::move(on_closed); }

  // --- Parts. Readers fill the caches. ---
  Engine& engine() const { return *engine_; }
  base::Executor& background() const { return background_; }
  const StoreOptions& options() const { return options_; }
  StoreStats& stats() const { return *stats_; }
  PublishedState& published() { return published_; }
  const PublishedState& published() const { return published_; }
  SharedIndex& index() { return index_; }
  const SharedIndex& index() const { return index_; }
  HistoryCensus& history_census() { return history_census_; }
  const HistoryCensus& history_census() const { return history_census_; }
  TableCensus& table_census() { return table_census_; }
  CompactionHashes& compaction_hashes() { return compaction_hashes_; }
  LatestTable& latest() const { return latest_; }
  ListCache& list_cache() const { return list_cache_; }
  Writer& writer() { return *writer_; }
  Sweeper& sweeper() { return *sweeper_; }
  Reclaimer& reclaimer() { return *reclaimer_; }

  // --- Views. Each function returns nothing on an error, and sets *error. ---
  // A view at `revision` (<= 0: the current one), for keys and single records.
  std::optional<View> OpenView(int64_t revision, StoreError* error) const;
  View OpenCurrentView() const;
  // The same with an engine snapshot, and with View::latest_complete unless the disk is full. It may wait for a commit.
  View OpenCompleteView() const;
  // A view for one range request. `with_bytes`: the size in bytes is wanted too.
  std::optional<IntervalView> OpenIntervalView(const RangeArgs& args, bool with_bytes,
                                               StoreError* error) const;
  // A view of the same state at the revision that a request within a transaction names.
  std::optional<View> ViewAt(const View& view, int64_t revision, StoreError* error) const;
  // A view that shows what the writer's `view` shows now, for use after the commit. REQUIRES: the rest of the
  // present transaction changes nothing that is visible at view.read_revision.
  View ViewAfterCommit(const View& view) const;

  // Calls `use` with the record of a version. REQUIRES: the version is visible in the view.
  void Fetch(const View& view, const KeyVersion& version,
             absl::FunctionRef<void(std::string_view)> use) const;
  // Visits all entries of the table kLatest, as stored and decoded, and checks that none is missing. `what` names the
  // read in the log. REQUIRES: view.latest_complete, and the view has an engine snapshot.
  void ForEachLatestRecord(
      const View& view, std::string_view what,
      absl::FunctionRef<void(std::string_view key, std::string_view stored, const StoredRecord& record)>
          visit) const;

 private:
  // Runs its task when it is destroyed.
  struct Closer {
    absl::AnyInvocable<void()> task;
    ~Closer() {
      if (task) task();
    }
  };

  // Whether a list of the interval's records should be read through the list cache.
  bool SuitsListCache(const base::KeyInterval& interval) const;

  Closer closer_;  // before the engine, and so destroyed after it
  const std::unique_ptr<Engine> engine_;
  base::Executor& background_;
  const StoreOptions options_;
  const std::shared_ptr<StoreStats> stats_;
  PublishedState published_;
  SharedIndex index_;
  HistoryCensus history_census_;
  TableCensus table_census_;
  CompactionHashes compaction_hashes_;
  mutable LatestTable latest_;
  mutable ListCache list_cache_;
  std::unique_ptr<Writer> writer_;
  std::shared_ptr<Sweeper> sweeper_;
  std::shared_ptr<Reclaimer> reclaimer_;
};

struct Store::Current {
  mutable base::SharedMutex mu;
  std::shared_ptr<StoreImpl> impl ABSL_GUARDED_BY(mu);
};

}  // namespace kvd::storage
