// Sends events to watchers.
#include <algorithm>
#include <optional>
#include <utility>

#include "base/mutant.h"
#include "base/sites.h"
#include "server/watch/hub_core.h"
#include "storage/reading/previous_records.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

// Responses of one stream are passed to its sink in parts of about this size.
constexpr size_t kSendBytes = size_t{256} * 1024;
// What an event takes besides its bytes.
constexpr size_t kEventOverhead = 96;
// The events of one response. With its other fields, it stays within the 4 MiB that gRPC's clients take by default.
constexpr size_t kMostEventBytes = (size_t{4} << 20) - 256;

// Counts the events of one delivery as waiting for clients. Each stream that still has to send some of them
// holds it.
struct WaitingEvents {
  explicit WaitingEvents(std::shared_ptr<std::atomic<int64_t>> sum) : all_deliveries(std::move(sum)) {}
  ~WaitingEvents() { all_deliveries->fetch_sub(bytes, std::memory_order_relaxed); }
  WaitingEvents(const WaitingEvents&) = delete;
  WaitingEvents& operator=(const WaitingEvents&) = delete;

  const std::shared_ptr<std::atomic<int64_t>> all_deliveries;
  int64_t bytes = 0;
};

}  // namespace

void WatchHub::Core::SetState(Watcher& watcher, Watcher::State state, int64_t next_revision) {
  using State = Watcher::State;
  if (watcher.state == State::kBehind) behind_.erase({watcher.next_revision, watcher.serial});
  if (watcher.state == State::kNew) new_.erase(watcher.serial);
  if (watcher.state == State::kLarge) large_.erase(LargeKeyOf(watcher));
  const int delta =
      static_cast<int>(state != State::kSynced) - static_cast<int>(watcher.state != State::kSynced);
  if (delta != 0) {
    watcher.stream->unsynced += static_cast<size_t>(delta);
    unsynced_count_.fetch_add(delta, std::memory_order_relaxed);
  }
  watcher.state = state;
  watcher.next_revision = next_revision;
  if (state == State::kNew) new_.emplace(watcher.serial, &watcher);
  if (state == State::kLarge) large_.emplace(LargeKeyOf(watcher), LargeRead{&watcher, Now(), 0});
  if (state == State::kBehind) behind_.emplace(std::make_pair(next_revision, watcher.serial), &watcher);
}

bool WatchHub::Core::OverLimit(const Stream& stream) const {
  return stream.sink->queued_bytes() > options_.max_queued_bytes;
}

// The first watcher that wants an event copies it to batch_. An event without watchers is not copied.
void WatchHub::Core::AddDue(Watcher& watcher, const storage::Event& event, uint32_t* position) {
  const bool is_delete = event.type == storage::Event::Type::kDelete;
  if (event.revision.main < watcher.next_revision || !watcher.wants(is_delete)) return;
  if (*position == Watcher::kNoSlot) {
    *position = static_cast<uint32_t>(batch_.size());
    batch_.emplace_back(event);
  }
  due_.Add(watcher, *position);
}

void DueEvents::Add(Watcher& watcher, uint32_t position) {
  const auto event = static_cast<uint32_t>(events_.size());
  events_.push_back({position, kNone});
  if (watcher.slot != kNone) {
    Watch& watch = watches_[watcher.slot];
    events_[watch.last_event].next = event;
    watch.last_event = event;
    return;
  }
  watcher.slot = static_cast<uint32_t>(watches_.size());
  watches_.push_back({&watcher, event, event, kNone});
  Stream& stream = *watcher.stream;
  if (stream.first_due == kNone) {
    stream.first_due = watcher.slot;
    streams_.push_back(&stream);
  } else {
    watches_[stream.last_due].next = watcher.slot;
  }
  stream.last_due = watcher.slot;
}

void DueEvents::Clear() {
  for (const Watch& watch : watches_) watch.watcher->slot = kNone;
  for (Stream* stream : streams_) stream->first_due = stream->last_due = kNone;
  // Frees the memory that one large batch has taken, unless the next batches use it.
  constexpr size_t kKeep = size_t{16} * 1024;
  const auto empty = [](auto& v) {
    const bool used = v.size() >= v.capacity() / 4;
    v.clear();
    if (!used && v.capacity() > kKeep) v.shrink_to_fit();
  };
  empty(streams_);
  empty(watches_);
  empty(events_);
}

void WatchHub::Core::Flush(int64_t revision) {
  previous_read_ = 0;
  if (due_.size() > 0) {
    const base::Nanos begun = Now();
    const int64_t sent_before = events_sent_.load(std::memory_order_relaxed);
    const base::SharedBytes header = EncodeHeader(headers_, revision);
    const auto waiting = std::make_shared<WaitingEvents>(waiting_bytes_);
    for (Stream* stream : due_.streams()) SendDue(*stream, ResponseBatch(header, waiting));
    due_.Clear();
    for (const EncodedEvent& event : batch_) {
      waiting->bytes += static_cast<int64_t>(event.encoded_bytes() + kEventOverhead);
    }
    waiting_bytes_->fetch_add(waiting->bytes, std::memory_order_relaxed);
    const base::Nanos took = Now() - begun;
    timings_.deliveries.Observe(took);
    const int64_t sent = events_sent_.load(std::memory_order_relaxed) - sent_before;
    if (sent > 0) timings_.events.Observe(took / sent, static_cast<uint64_t>(sent));
  }
  batch_.clear();
}

// Passes all due responses of a stream to its sink in one call, or in several if they are large, so that the
// transport can start sending early.
void WatchHub::Core::SendDue(Stream& stream, const ResponseBatch& empty) {
  ResponseBatch responses = empty;
  const size_t most = std::min(kSendBytes, options_.max_queued_bytes / 4);
  int64_t events = 0;
  for (uint32_t i = stream.first_due; i != DueEvents::kNone; i = due_.watch(i).next) {
    const DueEvents::Watch& watch = due_.watch(i);
    if (responses.empty() && OverLimit(stream)) {
      KVD_PROBE("watch/slow stream falls behind");
      FallBehind(watch, Watcher::State::kBlocked);
      continue;
    }
    if (watch.watcher->has(Watcher::kPrevKv) && !ReadPrevious(watch)) {
      KVD_PROBE("watch/previous records left to history");
      FallBehind(watch, Watcher::State::kBehind);
      continue;
    }
    uint32_t first = watch.first_event;
    for (uint32_t end = EndOfResponse(watch, first); end != DueEvents::kNone;
         end = EndOfResponse(watch, first)) {
      if (!responses.empty()) stream.sink->Send(std::exchange(responses, empty));
      // Some clients resume a watch after the revision in the header.
      ResponseBatch part = empty.WithHeader(EncodeHeader(headers_, RevisionOfDue(end) - 1));
      events += AppendResponse(*watch.watcher, std::exchange(first, end), end, part);
      stream.sink->Send(std::move(part));
    }
    events += AppendResponse(*watch.watcher, first, DueEvents::kNone, responses);
    if (responses.size() > most) stream.sink->Send(std::exchange(responses, empty));
  }
  if (!responses.empty()) stream.sink->Send(std::move(responses));
  events_sent_.fetch_add(events, std::memory_order_relaxed);
}

// Reads the previous records of a watcher's events. Returns false if this delivery reaches max_previous_bytes before the
// last one, or meets damage. The watcher then gets its events in slices of history.
bool WatchHub::Core::ReadPrevious(const DueEvents::Watch& watch) {
  std::optional<storage::PreviousRecords> stored;
  uint32_t e = watch.first_event;
  for (; e != DueEvents::kNone; e = due_.event(e).next) {
    const uint32_t position = due_.event(e).position;
    EncodedEvent& event = batch_[position];
    if (event.has_read_previous() || event.event().is_create()) continue;
    if (previous_read_ > options_.max_previous_bytes) break;
    if (event.event().previous.empty()) {
      if (!stored) stored.emplace(store_);
      previous_read_ += stored->Add(position, event.event());
    } else {
      previous_read_ += event.event().previous.size();
      event.WithPrevious();
    }
  }
  const storage::DamageProbe probe;
  if (stored)
    stored->Read(batch_.size(), [this](size_t i, std::string_view record) { batch_[i].SetPrevious(record); });
  return e == DueEvents::kNone && !probe.found();
}

int64_t WatchHub::Core::RevisionOfDue(uint32_t event) const {
  return batch_[due_.event(event).position].event().revision.main;
}

void WatchHub::Core::FallBehind(const DueEvents::Watch& watch, Watcher::State state) {
  int64_t next = RevisionOfDue(watch.first_event);
  if (KVD_MUTANT("slow_watch_loses_batch")) next = RevisionOfDue(watch.last_event) + 1;
  SetState(*watch.watcher, state, next);
}

// The first event that the response which begins with `first` has no room for; kNone if all fit. A response has
// whole revisions, and at least one.
uint32_t WatchHub::Core::EndOfResponse(const DueEvents::Watch& watch, uint32_t first) {
  if (first == watch.last_event) return DueEvents::kNone;
  size_t bytes = 0;
  uint32_t revision_start = first;
  for (uint32_t e = first; e != DueEvents::kNone; e = due_.event(e).next) {
    if (RevisionOfDue(e) != RevisionOfDue(revision_start)) revision_start = e;
    bytes += PieceFor(*watch.watcher, batch_[due_.event(e).position]).size();
    if (bytes > kMostEventBytes && revision_start != first) return revision_start;
  }
  return DueEvents::kNone;
}

// Appends a response, or its fragments, with the events from `first` to before `end`. Returns their number.
int64_t WatchHub::Core::AppendResponse(Watcher& watcher, uint32_t first, uint32_t end,
                                       ResponseBatch& responses) {
  int64_t events = 0;
  size_t bytes = 0;  // of the events of this response so far
  responses.Begin(watcher.id);
  for (uint32_t e = first; e != end; e = due_.event(e).next) {
    const base::SharedBytes& piece = PieceFor(watcher, batch_[due_.event(e).position]);
    if (watcher.has(Watcher::kFragment) && bytes > 0 &&
        (bytes + piece.size() >= options_.fragment_bytes || KVD_BUGGIFY("watch/fragment early"))) {
      KVD_PROBE("watch/fragment");
      responses.MarkFragment();
      responses.Begin(watcher.id);
      bytes = 0;
    }
    responses.Append(piece);
    bytes += piece.size();
    ++events;
    watcher.told = RevisionOfDue(e);
  }
  watcher.flags |= Watcher::kSentSinceTick;
  return events;
}

const base::SharedBytes& WatchHub::Core::PieceFor(const Watcher& watcher, EncodedEvent& event) {
  // A created key has no previous record, even if the key existed before and was deleted.
  if (!watcher.has(Watcher::kPrevKv) || event.event().is_create()) return event.WithoutPrevious();
  return event.WithPrevious();
}

void WatchHub::Core::SendProgress(Stream& stream, int64_t id) {
  const base::Nanos begun = Now();
  SendHead(stream, revision_, {.watch_id = id});
  timings_.progress.Observe(Now() - begun);
}

void WatchHub::Core::SendHead(Stream& stream, int64_t revision, const ResponseHead& head) {
  ResponseBatch responses(EncodeHeader(headers_, revision));
  responses.Begin(head.watch_id);
  if (base::SharedBytes rest = EncodeHead(head); !rest.empty()) responses.Append(rest);
  stream.sink->Send(std::move(responses));
}

}  // namespace kvd::server
