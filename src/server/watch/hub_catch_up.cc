// Reads history for watchers that are behind.
//
// One slice is read at a time, on the background executor, for all watchers whose next revision lies in it.
// Reads alternate between the watchers closest to the present, which are soon synced, and those furthest
// behind. A watcher that is close to the present gets its last slice on the watch executor itself. No new
// revision can be delivered there meanwhile, so the watcher is synced after it, however fast the writes are.
//
// The previous records of a watch with prev_kv can be much larger than its events: one request can delete any
// number of keys. So a slice has at most Options::max_previous_bytes of previous records. A single revision can
// have more. Its watchers wait in the state kLarge until there is memory for it, and the revision is read alone.
#include <algorithm>
#include <utility>

#include "base/memory_budget.h"
#include "base/mutant.h"
#include "base/sites.h"
#include "server/watch/hub_core.h"
#include "storage/reading/previous_records.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

// Limits the memory for a client that never cancels watches that a compaction has ended.
constexpr size_t kMaxCompactedIds = 10'000;

constexpr size_t kMaxWatchersPerRead = 1024;

// How long a watcher waits for memory for a large revision, how often it is looked for, and for how many
// reads each time.
constexpr base::Nanos kPatience = std::chrono::seconds(10);
constexpr base::Nanos kRoomInterval = std::chrono::milliseconds(100);
constexpr int kMostRefusedReads = 100;
// gRPC has no longer messages. The rest is for the header and the fields around the records.
constexpr size_t kLongestResponse = size_t{INT32_MAX} - (size_t{64} << 20);
constexpr std::string_view kTooLongReason =
    "etcdserver: one revision has more events and previous values than fit into a response";

// Ends the slice before event `i`, which is the first one of its revision.
void EndBefore(size_t i, Slice& slice) {
  slice.next_revision = slice.events[i].event().revision.main;
  slice.events.erase(slice.events.begin() + static_cast<ptrdiff_t>(i), slice.events.end());
}

// Adds the events to `previous`, and returns the size of their previous records. The slice ends after the revision that
// reaches max_bytes, and before one that has more than max_previous.
size_t PlanPrevious(const SliceQuery& query, Slice& slice, storage::PreviousRecords& previous) {
  std::vector<EncodedEvent>& events = slice.events;
  const auto revision_of = [&](size_t i) { return events[i].event().revision.main; };
  size_t first = 0;  // event of the present revision
  size_t before = 0;
  size_t bytes = 0;
  for (size_t i = 0; i < events.size(); ++i) {
    if (revision_of(i) != revision_of(first)) {
      first = i;
      before = bytes;
      if (bytes >= query.max_bytes) {
        EndBefore(i, slice);
        break;
      }
    }
    bytes += previous.Add(i, events[i].event());
    if (bytes - before <= query.max_previous || query.has_room != nullptr) continue;
    if (first > 0) {
      EndBefore(first, slice);
      return before;
    }
    while (i < events.size() && revision_of(i) == revision_of(0)) ++i;
    if (i < events.size()) EndBefore(i, slice);
    slice.lacks_previous = true;
    return 0;
  }
  return bytes;
}

}  // namespace

base::KeyInterval SliceQuery::interval() const {
  switch (kind) {
    case Kind::kSingle:
      return base::KeyInterval::Single(start);
    case Kind::kOpen:
      return base::KeyInterval::From(start);
    case Kind::kHalfOpen:
      break;
  }
  return base::KeyInterval::Between(start, end);
}

Slice ReadSlice(const storage::Store& store, const SliceQuery& query) {
  const storage::DamageProbe probe;
  storage::EventHistory history = store.Events(query.interval(), {.from_revision = query.from_revision,
                                                                  .to_revision = query.to_revision,
                                                                  .max_events = query.max_events,
                                                                  .max_bytes = query.max_bytes});
  Slice slice;
  slice.compacted = history.error != storage::StoreError::kNone;
  slice.compact_revision = history.compact_revision;
  slice.next_revision = history.next_revision;
  slice.events.reserve(history.events.size());
  for (storage::Event& event : history.events) slice.events.emplace_back(std::move(event));
  storage::PreviousRecords previous(store);
  size_t bytes = query.with_previous ? PlanPrevious(query, slice, previous) : 0;
  if (query.has_room != nullptr) {
    for (const EncodedEvent& event : slice.events) bytes += event.event().kv.size();
    if (!query.has_room(bytes)) {
      slice.events.clear();
      slice.no_room_for = bytes;
      return slice;
    }
  }
  if (!slice.lacks_previous) {
    previous.Read(slice.events.size(),
                  [&slice](size_t i, std::string_view record) { slice.events[i].SetPrevious(record); });
  }
  for (EncodedEvent& event : slice.events) {
    if (query.without_previous || event.event().is_create()) event.WithoutPrevious();
  }
  slice.damaged = probe.found();
  return slice;
}

// Reads the smallest interval that covers the intervals of all `watchers`.
SliceQuery WatchHub::Core::QueryFor(const std::vector<Watcher*>& watchers) const {
  SliceQuery query;
  const auto first = WatcherIndex::IntervalOf(*watchers.front());
  std::string_view start = first.start();
  std::string_view end = first.is_single() || first.is_open() ? std::string_view() : first.end();
  std::string past_single;  // the end of an interval that contains only one key
  bool open = false;
  bool one_key = true;
  query.from_revision = watchers.front()->next_revision;
  for (const Watcher* watcher : watchers) {
    const auto interval = WatcherIndex::IntervalOf(*watcher);
    one_key = one_key && interval.is_single() && interval.start() == first.start();
    start = std::min(start, interval.start());
    open = open || interval.is_open();
    if (interval.is_single()) {
      if (interval.start() >= end) {
        past_single = std::string(interval.start()) + '\0';
        end = past_single;
      }
    } else if (!interval.is_open()) {
      end = std::max(end, interval.end());
    }
    query.from_revision = std::min(query.from_revision, watcher->next_revision);
    (watcher->has(Watcher::kPrevKv) ? query.with_previous : query.without_previous) = true;
  }
  query.kind = one_key ? SliceQuery::Kind::kSingle
               : open  ? SliceQuery::Kind::kOpen
                       : SliceQuery::Kind::kHalfOpen;
  query.start = std::string(start);
  if (query.kind == SliceQuery::Kind::kHalfOpen) query.end = std::string(end);
  query.to_revision = revision_;
  query.max_events = KVD_BUGGIFY("watch/one event at a time") ? 1 : options_.slice_events;
  query.max_bytes = options_.slice_bytes;
  query.max_previous = options_.max_previous_bytes;
  return query;
}

// Waits once for all watchers that are in kNew at the start of the wait.
void WatchHub::Core::AwaitCommits() {
  if (awaiting_commits_ || new_.empty()) return;
  awaiting_commits_ = true;
  options_.await_commits([self = shared_from_this(), next = next_watcher_] {
    self->Post([next](Core& core) {
      core.awaiting_commits_ = false;
      while (!core.new_.empty() && core.new_.begin()->first < next) {
        Watcher& watcher = *core.new_.begin()->second;
        core.SetState(watcher, Watcher::State::kBehind, watcher.next_revision);
      }
      core.AwaitCommits();
      core.CatchUp();
    });
  });
}

void WatchHub::Core::HoldHistory(bool hold) {
  if (history_held_.exchange(hold) && !hold) Post([](Core& core) { core.CatchUp(); });
}

// Starts the next read, unless one is running or HoldHistory forbids it.
void WatchHub::Core::CatchUp() {
  if (read_running_ || history_held_.load()) return;
  if (!waiting_for_room_ && (behind_.empty() || std::exchange(large_next_, !large_next_))) {
    while (!large_.empty() && !waiting_for_room_) {
      if (ReadLargeRevision()) return;
    }
  }
  if (behind_.empty()) return;
  const int64_t reach = static_cast<int64_t>(options_.slice_events);
  const int64_t compact_revision = store_.compact_revision();
  auto it = behind_.begin();
  if (newest_first_) it = behind_.lower_bound({behind_.rbegin()->first.first - reach + 1, 0});
  newest_first_ = !newest_first_;
  const int64_t limit = it->first.first + reach;
  size_t seen = 0;
  while (it != behind_.end() && it->first.first < limit && seen++ < kMaxWatchersPerRead) {
    Watcher& watcher = *(it++)->second;
    if (watcher.next_revision < compact_revision) {
      CancelCompacted(watcher, compact_revision);
    } else if (watcher.next_revision > revision_) {
      SetState(watcher, Watcher::State::kSynced, watcher.next_revision);
    } else if (OverLimit(*watcher.stream)) {
      SetState(watcher, Watcher::State::kBlocked, watcher.next_revision);
    } else {
      SetState(watcher, Watcher::State::kReading, watcher.next_revision);
      reading_.push_back(&watcher);
    }
  }
  if (reading_.empty()) {
    if (!behind_.empty() || (!large_.empty() && !waiting_for_room_)) Post([](Core& core) { core.CatchUp(); });
    return;
  }
  ReadHistory(QueryFor(reading_));
}

void WatchHub::Core::ReadHistory(SliceQuery query) {
  read_running_ = true;
  background_.Post([self = shared_from_this(), query = std::move(query)] {
    if (self->abandoned_.load(std::memory_order_relaxed)) return;
    Slice slice = ReadSlice(self->store_, query);
    self->Post([slice = std::move(slice)](Core& core) mutable { core.OnSlice(std::move(slice)); });
  });
}

// Reads the next revision of a watcher in kLarge, and of all others in kLarge that need the same one of the
// same keys: they share what is read. Returns false if their streams are full, or if there is no memory.
bool WatchHub::Core::ReadLargeRevision() {
  auto next = large_.upper_bound(last_large_);
  if (next == large_.end()) next = large_.begin();
  const LargeKey first = next->first;
  const LargeRead read = next->second;
  const bool has_room = HasRoomFor(read.bytes);
  const bool waits = !has_room && read.bytes <= kLongestResponse && Now() - read.since < kPatience;
  std::vector<Watcher*> watchers;
  while (!waits && next != large_.end() && next->first.revision == first.revision &&
         next->first.interval == first.interval && watchers.size() < kMaxWatchersPerRead) {
    watchers.push_back((next++)->second.watcher);
  }
  if (!has_room) {
    for (Watcher* watcher : watchers) EndForMemory(*watcher, read.bytes);
    last_large_ = {first.revision, first.interval, UINT64_MAX};
    if (++refused_reads_ >= kMostRefusedReads || large_.upper_bound(last_large_) == large_.end())
      WaitForRoom();
    return false;
  }
  for (Watcher* watcher : watchers) {
    last_large_ = {first.revision, first.interval, watcher->serial};
    const bool full = OverLimit(*watcher->stream);
    SetState(*watcher, full ? Watcher::State::kBlocked : Watcher::State::kReading, first.revision);
    if (!full) reading_.push_back(watcher);
  }
  if (reading_.empty()) return false;
  KVD_PROBE("watch/large revision");
  SliceQuery query = QueryFor(reading_);
  query.to_revision = first.revision;
  query.has_room = [this](size_t bytes) { return HasRoomFor(bytes); };
  ReadHistory(std::move(query));
  return true;
}

bool WatchHub::Core::HasRoomFor(size_t bytes) const {
  if (bytes > kLongestResponse) return false;
  if (bytes == 0 || options_.memory == nullptr) return true;
  // What waits for clients is charged to the budget with a delay.
  const auto waiting = static_cast<size_t>(waiting_bytes_->load(std::memory_order_relaxed));
  return options_.memory->HasRoomForLarge(bytes + waiting);
}

void WatchHub::Core::EndForMemory(Watcher& watcher, size_t bytes) {
  if (bytes > kLongestResponse) return CancelWith(watcher, kTooLongReason);
  CancelWith(watcher, options_.memory->Refuse(base::MemoryBudget::Refusal::kAnswer));
}

void WatchHub::Core::WaitForRoom() {
  waiting_for_room_ = true;
  refused_reads_ = 0;
  watch_.PostAfter(kRoomInterval, [weak = weak_from_this()] {
    const auto self = weak.lock();
    if (!self || self->abandoned_.load(std::memory_order_relaxed)) return;
    self->waiting_for_room_ = false;
    self->CatchUp();
  });
}

void WatchHub::Core::OnSlice(Slice slice) {
  read_running_ = false;
  std::vector<Watcher*> watchers = std::exchange(reading_, {});
  std::erase(watchers, nullptr);
  if (slice.damaged) {
    OnDamagedRead(watchers);
  } else if (slice.compacted) {
    KVD_PROBE("watch/compaction overtakes a read");
    OnCompactedRead(watchers, slice.compact_revision);
  } else if (slice.no_room_for != 0) {
    for (Watcher* watcher : watchers) {
      SetState(*watcher, Watcher::State::kLarge, watcher->next_revision);
      large_.at(LargeKeyOf(*watcher)).bytes = slice.no_room_for;
    }
  } else {
    Deliver(watchers, std::move(slice), /*last_read=*/false);
    // Watchers that are less than a slice behind now get the rest at once.
    std::vector<Watcher*> near;
    for (Watcher* watcher : watchers) {
      if (watcher->state != Watcher::State::kReading) continue;
      if (revision_ - watcher->next_revision < static_cast<int64_t>(options_.slice_events)) {
        near.push_back(watcher);
      } else {
        SetState(*watcher, Watcher::State::kBehind, watcher->next_revision);
      }
    }
    if (!near.empty()) {
      Slice rest = ReadSlice(store_, QueryFor(near));
      if (rest.damaged) {
        OnDamagedRead(near);
      } else if (rest.compacted) {
        OnCompactedRead(near, rest.compact_revision);
      } else {
        Deliver(near, std::move(rest), /*last_read=*/true);
      }
    }
  }
  CatchUp();
}

// Sends a slice to the watchers for which it was read. Then each of them is synced, blocked, or still behind.
// In the last case its state is kBehind after the last read, otherwise it stays kReading.
void WatchHub::Core::Deliver(std::vector<Watcher*>& watchers, Slice slice, bool last_read) {
  batch_ = std::move(slice.events);
  for (uint32_t i = 0; i < batch_.size(); ++i) {
    const EncodedEvent& event = batch_[i];
    index_.Match(event.event().key, [&](Watcher& watcher) {
      if (watcher.state != Watcher::State::kReading || !watcher.wants(event.is_delete())) return true;
      const int64_t revision = event.event().revision.main;
      if (revision < watcher.next_revision) return true;
      if (slice.lacks_previous && watcher.has(Watcher::kPrevKv)) {
        SetState(watcher, Watcher::State::kLarge, revision);
      } else {
        due_.Add(watcher, i);
      }
      return true;
    });
  }
  Flush(slice.next_revision - 1);
  for (Watcher* watcher : watchers) {
    if (watcher->state == Watcher::State::kBlocked) KVD_PROBE("watch/blocked while it catches up");
    if (watcher->state != Watcher::State::kReading) continue;
    const int64_t next = std::max(watcher->next_revision, slice.next_revision);
    if (next > revision_) {
      SetState(*watcher, Watcher::State::kSynced, next + (KVD_MUTANT("watch_skips_when_synced") ? 1 : 0));
    } else {
      SetState(*watcher, last_read ? Watcher::State::kBehind : Watcher::State::kReading, next);
    }
  }
}

void WatchHub::Core::CancelCompacted(Watcher& watcher, int64_t compact_revision) {
  KVD_PROBE("watch/cancelled by a compaction");
  Stream& stream = *watcher.stream;
  const int64_t id = watcher.id;
  EraseWatcher(watcher);
  stream.compacted_ids.insert(id);
  ++compacted_ids_;
  if (stream.compacted_ids.size() > kMaxCompactedIds) {
    stream.compacted_ids.erase(stream.compacted_ids.begin());
    --compacted_ids_;
  }
  SendHead(stream, 0, {.watch_id = id, .canceled = true, .compact_revision = compact_revision});
}

// A compaction has removed revisions that the read needed. Cancels the watchers that need them; the others
// read again.
void WatchHub::Core::OnCompactedRead(std::vector<Watcher*>& watchers, int64_t compact_revision) {
  for (Watcher* watcher : watchers) {
    if (watcher->next_revision < compact_revision) {
      CancelCompacted(*watcher, compact_revision);
    } else {
      SetState(*watcher, Watcher::State::kBehind, watcher->next_revision);
    }
  }
}

void WatchHub::Core::OnDamagedRead(const std::vector<Watcher*>& watchers) {
  std::set<uint64_t> serials;
  for (const Watcher* watcher : watchers) serials.insert(watcher->stream->serial);
  for (const uint64_t serial : serials) EndStream(serial, Error::kDamaged);
}

}  // namespace kvd::server
