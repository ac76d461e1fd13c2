// The implementation of WatchHub, in five files:
//  - watch_hub.cc (intake): takes events and calls from other threads;
//  - hub_requests.cc: processes the requests of streams;
//  - hub_delivery.cc: sends events to watchers;
//  - hub_catch_up.cc: reads history for watchers that are behind;
//  - hub_lags.cc: finds the clients that stay behind.
//
// A watcher is synced or unsynced (watcher.h). Invariants, on the watch executor, between two tasks:
//  - a synced watcher has been sent all its events with next_revision <= revision <= revision_;
//  - an unsynced watcher has been sent all its events below next_revision, and none at or above it;
//  - "sent" means that the stream's sink has the events, in order.
// A watcher changes between synced and unsynced only within a task, and between two revisions. So no event is
// lost or repeated.
//
// Threads: the functions under "Any thread" may be called on any thread. All others run on the watch executor
// only, and so do all accesses to fields that are not marked as shared.
#pragma once

#include <atomic>
#include <compare>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/types/span.h"
#include "base/executor.h"
#include "base/mutex.h"
#include "base/random.h"
#include "common/errors/error.h"
#include "server/watch/watch_hub.h"
#include "server/watch/watch_wire.h"
#include "server/watch/watcher.h"
#include "server/watch/watcher_index.h"
#include "storage/event.h"

namespace etcdserverpb {
class WatchCreateRequest;
}

namespace kvd::server {

struct Stream {
  uint64_t serial = 0;
  std::shared_ptr<WatchSink> sink;
  WatchStreamOptions options;
  std::map<int64_t, Watcher> watchers;  // by ID; addresses of watchers do not change
  int64_t next_id = 0;
  // The IDs of watches that a compaction has ended. They stay in use until the client cancels the watches.
  std::set<int64_t> compacted_ids;
  size_t unsynced = 0;
  std::optional<base::Nanos> behind_since;  // each NoteLags since then has found an unsynced watcher
  size_t progress_watchers = 0;             // watchers with kProgressNotify
  base::Executor::TimerId progress_timer = 0;
  // progress_from of the watchers with kStartsLater. While one of them is ahead, a progress response would
  // not be true for all watches of the stream.
  std::multiset<int64_t> later_starts;
  // The progress requests that wait until the hub has reached this revision. All watchers but those in
  // later_starts started there or before.
  int64_t progress_target = 0;
  int progress_requests = 0;
  // Its watchers in DueEvents, as a linked list of DueEvents::Watch.
  uint32_t first_due = Watcher::kNoSlot;
  uint32_t last_due = Watcher::kNoSlot;
};

// The events that the present task has to send, by stream and watcher. Linked lists in vectors, so that no
// memory is allocated per watcher.
class DueEvents {
 public:
  static constexpr uint32_t kNone = Watcher::kNoSlot;
  // An event of a watcher.
  struct Event {
    uint32_t position;  // in the hub's batch_
    uint32_t next;      // the watcher's next event
  };
  // A watcher with its events.
  struct Watch {
    Watcher* watcher;
    uint32_t first_event;
    uint32_t last_event;
    uint32_t next;  // the stream's next watcher
  };

  void Add(Watcher& watcher, uint32_t position);
  void Clear();

  // In the order of their first event.
  const std::vector<Stream*>& streams() const { return streams_; }
  const Watch& watch(uint32_t i) const { return watches_[i]; }
  const Event& event(uint32_t i) const { return events_[i]; }
  size_t size() const { return events_.size(); }

 private:
  std::vector<Stream*> streams_;
  std::vector<Watch> watches_;
  std::vector<Event> events_;
};

// The result of one read of history.
struct Slice {
  bool compacted = false;
  bool damaged = false;  // the events are incomplete
  int64_t compact_revision = 0;
  int64_t next_revision = 0;  // `events` has all events of the query below this revision
  std::vector<EncodedEvent> events;
  // True: `events` has a single revision, without the previous records, because these are large.
  bool lacks_previous = false;
  // Not 0: there was no memory for a large revision, which takes this many bytes. `events` is empty.
  size_t no_room_for = 0;
};

// A read of history for several watchers.
struct SliceQuery {
  std::string start;
  std::string end;
  enum class Kind { kSingle, kOpen, kHalfOpen } kind = Kind::kSingle;
  int64_t from_revision = 0;
  int64_t to_revision = 0;
  size_t max_events = 0;
  size_t max_bytes = 0;
  bool with_previous = false;     // a watcher wants events with the previous record
  bool without_previous = false;  // a watcher wants events without it
  size_t max_previous = 0;        // bytes of previous records in one revision
  // Set for a read of one large revision: whether there is memory for so many bytes. On any thread.
  std::function<bool(size_t)> has_room = nullptr;

  base::KeyInterval interval() const;
};
Slice ReadSlice(const storage::Store& store, const SliceQuery& query);

class WatchHub::Core : public std::enable_shared_from_this<WatchHub::Core> {
 public:
  Core(Options options, const storage::Store& store, const HeaderSource& headers, base::Executor& watch,
       base::Executor& background);

  // --- Any thread ---
  void OnCommit(int64_t last_revision, absl::Span<const storage::Event> events);  // apply thread
  void OnReplaced(int64_t current_revision);                                      // apply thread
  uint64_t Open(std::shared_ptr<WatchSink> sink, WatchStreamOptions options);
  void Request(uint64_t stream, std::string_view encoded);
  void Writable(uint64_t stream);
  void Close(uint64_t stream);
  void RecheckPermissions();
  void HoldHistory(bool hold);
  void Shutdown(absl::StatusCode code, std::string message);
  void EndStreams(absl::StatusCode code, std::string message);
  void NoteCompaction();  // apply thread
  // The hub is destroyed: later tasks do nothing.
  void Abandon() { abandoned_.store(true, std::memory_order_relaxed); }
  Stats stats() const;
  void NoteLags();
  std::vector<WatchLag> lags() const;
  const Timings& timings() const { return timings_; }
  const Options& options() const { return options_; }

 private:
  // The events that wait for the watch executor.
  struct Intake {
    struct Commit {
      int64_t last_revision;
      std::vector<storage::Event> events;
      size_t bytes;
      base::Nanos committed;
    };
    std::deque<Commit> commits;
    size_t bytes = 0;
    bool posted = false;  // a call of Drain is posted
    size_t streams = 0;   // while there is none, events are not queued
    // Not 0: the events after `commits`, up to this revision, were not queued. Watchers read them from
    // history.
    int64_t skipped_to = 0;
  };

  // A read of a large revision that a watcher waits for.
  struct LargeKey {
    int64_t revision = 0;
    uint64_t interval = 0;  // WatcherIndex::IntervalId
    uint64_t watcher = 0;   // its serial
    auto operator<=>(const LargeKey&) const = default;
  };
  struct LargeRead {
    Watcher* watcher;
    base::Nanos since;
    size_t bytes;  // that the revision takes; 0: not known yet
  };
  static LargeKey LargeKeyOf(const Watcher& watcher) {
    return {watcher.next_revision, WatcherIndex::IntervalId(watcher), watcher.serial};
  }

  template <typename F>
  void Post(F f);  // runs f(*this) on the watch executor, unless the hub is destroyed

  // Intake.
  void PostDrain();  // apply thread
  void DrainOrPost();
  bool HasLittleToDeliver();
  void Drain();
  void SkipTo(int64_t revision);

  // Requests.
  Stream* Find(uint64_t serial);
  void AddStream(uint64_t serial, std::shared_ptr<WatchSink> sink, WatchStreamOptions options);
  void HandleRequest(Stream& stream, const std::string& encoded);
  void HandleCreate(Stream& stream, const etcdserverpb::WatchCreateRequest& request);
  void HandleCancel(Stream& stream, int64_t id);
  void HandleProgress(Stream& stream);
  void HandleWritable(Stream& stream);
  bool HasRoomForWatch() const;
  void Refuse(Stream& stream, std::string_view reason);
  bool EndIfForbidden(Stream& stream);
  void EndForbidden(Stream& stream);
  void CancelWith(Watcher& watcher, std::string_view reason);
  void EndStream(uint64_t serial, Error error);
  void FinishAll(absl::StatusCode code, std::string_view message);
  void OnDamagedRead(const std::vector<Watcher*>& watchers);
  void RemoveStream(uint64_t serial);
  void EraseWatcher(Watcher& watcher);
  void AnswerProgress();
  bool TryAnswerProgress(Stream& stream);  // false: the hub has not reached the revision yet
  void ArmProgress(Stream& stream);
  void ProgressTick(Stream& stream);
  void TellProgress(Watcher& watcher);  // unless it is behind, or starts later
  // For the watchers with kProgressNotify that were not told `revision` yet. False if some have to wait.
  bool TellProgressUpTo(Stream& stream, int64_t revision);
  void TellOfCompaction();

  // Delivery.
  void SetState(Watcher& watcher, Watcher::State state, int64_t next_revision);
  bool OverLimit(const Stream& stream) const;
  // Adds the event to due_, if the watcher wants it. *position is the event's place in batch_, or kNoSlot
  // until the first watcher takes it.
  void AddDue(Watcher& watcher, const storage::Event& event, uint32_t* position);
  // Sends all due events, with `revision` in the headers. A watcher whose stream is full becomes kBlocked
  // instead.
  void Flush(int64_t revision);
  void SendDue(Stream& stream, const ResponseBatch& empty);
  bool ReadPrevious(const DueEvents::Watch& watch);
  void FallBehind(const DueEvents::Watch& watch, Watcher::State state);
  int64_t RevisionOfDue(uint32_t event) const;
  uint32_t EndOfResponse(const DueEvents::Watch& watch, uint32_t first);
  int64_t AppendResponse(Watcher& watcher, uint32_t first, uint32_t end, ResponseBatch& responses);
  const base::SharedBytes& PieceFor(const Watcher& watcher, EncodedEvent& event);
  void SendHead(Stream& stream, int64_t revision, const ResponseHead& head);
  void SendProgress(Stream& stream, int64_t id);
  base::Nanos Now() const { return watch_.clock().Monotonic(); }

  // Catch-up.
  void FindLags();
  void AwaitCommits();
  void CatchUp();
  void ReadHistory(SliceQuery query);  // for the watchers in reading_
  bool ReadLargeRevision();
  bool HasRoomFor(size_t bytes) const;  // any thread
  void EndForMemory(Watcher& watcher, size_t bytes);
  void WaitForRoom();
  SliceQuery QueryFor(const std::vector<Watcher*>& watchers) const;
  void OnSlice(Slice slice);
  void Deliver(std::vector<Watcher*>& watchers, Slice slice, bool last_read);
  void CancelCompacted(Watcher& watcher, int64_t compact_revision);
  void OnCompactedRead(std::vector<Watcher*>& watchers, int64_t compact_revision);

  const Options options_;
  const storage::Store& store_;
  const HeaderSource& headers_;
  base::Executor& watch_;
  base::Executor& background_;
  std::atomic<bool> abandoned_{false};
  std::atomic<bool> history_held_{false};
  std::atomic<uint64_t> next_stream_{1};
  std::atomic<bool> recheck_posted_{false};
  std::atomic<int64_t> compacted_{-1};  // at the last NoteCompaction

  mutable base::Mutex intake_mu_;
  Intake intake_ ABSL_GUARDED_BY(intake_mu_);  // shared

  int64_t revision_;  // synced watchers have all their events up to this revision
  base::Random random_;
  WatcherIndex index_;
  std::map<uint64_t, Stream> streams_;
  uint64_t next_watcher_ = 1;
  size_t compacted_ids_ = 0;                // of all streams
  std::vector<uint64_t> progress_waiting_;  // streams with progress requests that wait
  bool tells_again_ = false;                // a timer for TellOfCompaction runs
  bool shut_down_ = false;
  absl::StatusCode shutdown_code_ = absl::StatusCode::kUnavailable;
  std::string shutdown_message_;

  std::vector<EncodedEvent> batch_;  // the events of the present task
  size_t previous_read_ = 0;         // bytes of previous records that Flush has read
  DueEvents due_;

  std::map<uint64_t, Watcher*> new_;  // watchers in kNew, by serial
  bool awaiting_commits_ = false;
  // Watchers in kBehind, by (next_revision, serial).
  std::map<std::pair<int64_t, uint64_t>, Watcher*> behind_;
  std::vector<Watcher*> reading_;  // watchers in kReading; null: cancelled since the read began
  bool read_running_ = false;
  bool newest_first_ = true;             // the next read is for the watchers that are closest to the present
  std::map<LargeKey, LargeRead> large_;  // watchers in kLarge
  LargeKey last_large_;                  // the last one that was tried
  bool large_next_ = true;               // the next read is one of them
  bool waiting_for_room_ = false;        // no more are tried before a timer has ended
  int refused_reads_ = 0;                // since that timer

  mutable base::Mutex lags_mu_;
  std::vector<WatchLag> lags_ ABSL_GUARDED_BY(lags_mu_);  // shared
  std::atomic<bool> was_behind_{false};                   // shared: a stream has Stream::behind_since

  // Shared, for stats().
  Timings timings_;
  std::atomic<int64_t> stream_count_{0};
  std::atomic<int64_t> watcher_count_{0};
  std::atomic<int64_t> unsynced_count_{0};
  std::atomic<int64_t> events_sent_{0};
  std::atomic<int64_t> backlog_events_{0};
  const std::shared_ptr<std::atomic<int64_t>> waiting_bytes_ = std::make_shared<std::atomic<int64_t>>(0);
};

template <typename F>
void WatchHub::Core::Post(F f) {
  watch_.Post([self = shared_from_this(), f = std::move(f)]() mutable {
    if (!self->abandoned_.load(std::memory_order_relaxed)) f(*self);
  });
}

}  // namespace kvd::server
