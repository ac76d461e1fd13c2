// Delivers the changes of one member's keys to its watchers. The hub learns of each revision from the store,
// finds the watchers of each event in O(matches + log n), and gives all of them the same encoded bytes.
//
// A watcher is unsynced if it starts at an old revision, or if its stream is full. The hub then reads its
// events from the store's history, in slices, until it has caught up. When a received snapshot replaces the
// store, watchers continue from the new history, or end if their revision is compacted there.
//
// Guarantees: no event is lost, repeated or reordered. All events of one revision come in one response, or in
// consecutive fragments of one. A response has more than 4 MiB only if one revision has.
// The memory per stream is at most Options::max_queued_bytes and one slice.
// Only a revision with more previous records than Options::max_previous_bytes takes more. It is read alone,
// when there is memory for it. A watch for which there is none for ten seconds ends, with the reason.
//
// Threads: the observer is called on the apply thread, and only queues events. History is read on
// `background`, one slice at a time. Everything else runs on `watch`, which other parts may use too. If
// `watch` is idle and there is little to deliver, the apply thread runs the delivery itself
// (base::Executor::PostOrRun). Deliveries take no lock.
//
// Ownership: the store, the header source and both executors must outlive the hub. Before the hub is
// destroyed, the executors must be stopped or have no task of the hub left, and the store must not call the
// observer any more.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "base/clock.h"
#include "base/durations.h"
#include "server/watch/watch_stream.h"

namespace kvd::base {
class Executor;
class MemoryBudget;
}  // namespace kvd::base
namespace kvd::storage {
class Store;
class StoreObserver;
}  // namespace kvd::storage

namespace kvd::server {

// The fields of a response header besides the revision. Thread-safe.
class HeaderSource {
 public:
  virtual ~HeaderSource() = default;
  virtual uint64_t cluster_id() const = 0;
  virtual uint64_t member_id() const = 0;
  virtual uint64_t term() const = 0;
};

class WatchHub {
 public:
  // What a watch takes, with its place in the index. Long keys take more (WatcherIndex::long_key_bytes).
  static constexpr size_t kWatchBytes = 512;

  struct Options {
    // A stream with more queued bytes gets no events until its queue has fallen to half of this.
    size_t max_queued_bytes = size_t{4} << 20;
    // The size at which a response is split, if the watch has `fragment` set: max-request-bytes plus 512 KiB.
    size_t fragment_bytes = (size_t{3} << 19) + (size_t{1} << 19);
    // How often an idle watch with `progress_notify` gets a progress response. A random tenth is added.
    base::Nanos progress_interval = std::chrono::minutes(10);
    // A slice of history ends after the revision that reaches one of these limits.
    size_t slice_events = 1000;
    size_t slice_bytes = size_t{1} << 20;
    // Limit for the previous records that are read for the watches with prev_kv at a time.
    size_t max_previous_bytes = size_t{4} << 20;
    // Is asked before more than that is read; null: no limit. Borrowed.
    base::MemoryBudget* memory = nullptr;
    // Limit for events that wait for the watch executor. Events beyond it are read from history later.
    size_t max_backlog_bytes = size_t{64} << 20;
    // What the watches of all streams may take. More are refused.
    size_t max_watch_bytes = SIZE_MAX;
    // For the random part of progress_interval, and the index of watchers. Clients must not know it.
    uint64_t seed = 1;
    // Calls `done` once, on any thread, when this member has applied everything that the cluster had
    // committed at the time of the call, or after a timeout. A new watch reads history only after that.
    // Otherwise a member that is behind could serve a revision that the client knows to be compacted. Null:
    // no wait.
    std::function<void(absl::AnyInvocable<void()> done)> await_commits = nullptr;
  };
  struct Stats {
    int64_t streams = 0;
    int64_t watchers = 0;
    int64_t unsynced_watchers = 0;
    int64_t events_sent = 0;
    int64_t backlog_events = 0;
    // Of events that wait for the watch executor or for clients. Streams share events, which count once.
    int64_t waiting_bytes = 0;
  };

  WatchHub(Options options, const storage::Store& store, const HeaderSource& headers, base::Executor& watch,
           base::Executor& background);
  ~WatchHub();
  WatchHub(const WatchHub&) = delete;
  WatchHub& operator=(const WatchHub&) = delete;

  // To be registered with the store before the next write.
  storage::StoreObserver& observer();

  // Any thread. After Shutdown, a new stream is finished at once.
  std::unique_ptr<WatchStream> Open(std::shared_ptr<WatchSink> sink, WatchStreamOptions options = {});
  // Any thread. Ends the watches that have lost their permission (WatchStreamOptions::keeps_permission).
  void RecheckPermissions();
  // Any thread. While `hold`, watchers that are behind wait, and no history is read for them: what they have got
  // already takes too much memory.
  void HoldHistory(bool hold);
  // Any thread. Finishes the present streams with this status, so that their clients resume them at another member.
  // Watches with `progress_notify` first learn how far they have come.
  void EndStreams(absl::StatusCode code, std::string_view message);
  // The same for all later streams too. Later calls do nothing.
  void Shutdown(absl::StatusCode code, std::string_view message);
  // Apply thread, after each batch. If the store was compacted, each watch with `progress_notify` whose last response
  // is older than that gets a progress response. Otherwise its client could not resume it, although it has missed nothing.
  void NoteCompaction();

  Stats stats() const;  // any thread
  // Any thread. The clients that were behind at the last NoteLags, the furthest first. That is to be called several times a
  // second.
  std::vector<WatchLag> lags() const;
  void NoteLags();

  // How long the hub's work takes, for the metrics; any thread.
  struct Timings {
    base::Durations delay;       // from a commit until its events are on their way to the clients
    base::Durations deliveries;  // of the events of some revisions to all watchers
    base::Durations events;      // the same for each event that was sent
    base::Durations requests;    // of clients: to create or cancel a watch
    base::Durations progress;    // notifications
  };
  const Timings& timings() const;
  size_t max_queued_bytes() const;

  class Core;  // internal

 private:
  class Observer;
  std::shared_ptr<Core> core_;
  std::unique_ptr<Observer> observer_;
};

}  // namespace kvd::server
