// Processes the requests of streams: create and cancel watches, report progress. Opens and closes streams.
#include <algorithm>
#include <chrono>

#include "base/mutant.h"
#include "base/sites.h"
#include "etcdserverpb/rpc.pb.h"
#include "server/watch/hub_core.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

// The watch ID of a response that is about no watch, or about all watches of the stream.
constexpr int64_t kNoWatch = -1;
constexpr base::Nanos kMinProgressInterval = std::chrono::milliseconds(100);

constexpr std::string_view kCompactedReason = "etcdserver: mvcc: required revision has been compacted";
constexpr std::string_view kEmptyRangeReason = "mvcc: watcher range is empty";
constexpr std::string_view kTooManyWatchesReason =
    "etcdserver: this member has as many watches as its --memory-limit allows";
constexpr std::string_view kDuplicateIdReason = "mvcc: duplicate watch ID provided on the WatchStream";

uint8_t FlagsOf(const etcdserverpb::WatchCreateRequest& request) {
  uint8_t flags = 0;
  for (const int filter : request.filters()) {
    if (filter == etcdserverpb::WatchCreateRequest::NOPUT) flags |= Watcher::kNoPut;
    if (filter == etcdserverpb::WatchCreateRequest::NODELETE) flags |= Watcher::kNoDelete;
  }
  if (request.prev_kv()) flags |= Watcher::kPrevKv;
  if (request.progress_notify()) flags |= Watcher::kProgressNotify;
  if (request.fragment()) flags |= Watcher::kFragment;
  return flags;
}

// What an ID takes that stays in use after a compaction has ended its watch.
constexpr size_t kCompactedIdBytes = 64;

bool IsUsed(const Stream& stream, int64_t id) {
  return stream.watchers.contains(id) || stream.compacted_ids.contains(id);
}

}  // namespace

uint64_t WatchHub::Core::Open(std::shared_ptr<WatchSink> sink, WatchStreamOptions options) {
  const uint64_t serial = next_stream_.fetch_add(1, std::memory_order_relaxed);
  Post([serial, sink = std::move(sink), options = std::move(options)](Core& core) mutable {
    core.AddStream(serial, std::move(sink), std::move(options));
  });
  return serial;
}

void WatchHub::Core::Request(uint64_t stream, std::string_view encoded) {
  Post([stream, bytes = std::string(encoded)](Core& core) {
    if (Stream* s = core.Find(stream)) core.HandleRequest(*s, bytes);
    if (Stream* s = core.Find(stream)) s->sink->RequestDone(bytes.size());
  });
}

void WatchHub::Core::Writable(uint64_t stream) {
  Post([stream](Core& core) {
    if (Stream* s = core.Find(stream)) core.HandleWritable(*s);
  });
}

void WatchHub::Core::Close(uint64_t stream) {
  Post([stream](Core& core) { core.RemoveStream(stream); });
}

void WatchHub::Core::RecheckPermissions() {
  // One pass is enough for all changes before it.
  if (recheck_posted_.exchange(true)) return;
  Post([](Core& core) {
    core.recheck_posted_.store(false);
    for (auto next = core.streams_.begin(); next != core.streams_.end();) {
      Stream& stream = (next++)->second;
      if (stream.options.keeps_stream != nullptr && core.EndIfForbidden(stream)) continue;
      if (stream.options.keeps_permission != nullptr) core.EndForbidden(stream);
    }
  });
}

void WatchHub::Core::EndStreams(absl::StatusCode code, std::string message) {
  Post([code, message = std::move(message)](Core& core) { core.FinishAll(code, message); });
}

// The clients resume their watches elsewhere or later, and a compaction may come first.
void WatchHub::Core::FinishAll(absl::StatusCode code, std::string_view message) {
  while (!streams_.empty()) {
    Stream& stream = streams_.begin()->second;
    TellProgressUpTo(stream, revision_);
    stream.sink->Finish(code, message);
    RemoveStream(stream.serial);
  }
}

void WatchHub::Core::EndStream(uint64_t serial, Error error) {
  streams_.at(serial).sink->Finish(absl::StatusCode::kUnavailable, ErrorText(error));
  RemoveStream(serial);
}

void WatchHub::Core::Shutdown(absl::StatusCode code, std::string message) {
  Post([code, message = std::move(message)](Core& core) {
    if (std::exchange(core.shut_down_, true)) return;
    core.shutdown_code_ = code;
    core.shutdown_message_ = message;
    core.FinishAll(code, message);
  });
}

Stream* WatchHub::Core::Find(uint64_t serial) {
  const auto it = streams_.find(serial);
  return it == streams_.end() ? nullptr : &it->second;
}

void WatchHub::Core::AddStream(uint64_t serial, std::shared_ptr<WatchSink> sink, WatchStreamOptions options) {
  if (shut_down_) {
    sink->Finish(shutdown_code_, shutdown_message_);
    return;
  }
  Stream& stream = streams_[serial];
  stream.serial = serial;
  stream.sink = std::move(sink);
  stream.options = std::move(options);
  stream_count_.fetch_add(1, std::memory_order_relaxed);
  int64_t skipped_to = 0;
  {
    base::MutexLock lock(intake_mu_);
    ++intake_.streams;
    if (!intake_.posted) skipped_to = std::exchange(intake_.skipped_to, 0);
  }
  if (skipped_to != 0) SkipTo(skipped_to);
}

void WatchHub::Core::RemoveStream(uint64_t serial) {
  const auto it = streams_.find(serial);
  if (it == streams_.end()) return;
  Stream& stream = it->second;
  while (!stream.watchers.empty()) EraseWatcher(stream.watchers.begin()->second);
  if (stream.progress_timer != 0) watch_.Cancel(stream.progress_timer);
  compacted_ids_ -= stream.compacted_ids.size();
  streams_.erase(it);
  stream_count_.fetch_sub(1, std::memory_order_relaxed);
  base::MutexLock lock(intake_mu_);
  --intake_.streams;
}

void WatchHub::Core::HandleRequest(Stream& stream, const std::string& encoded) {
  etcdserverpb::WatchRequest request;
  if (!request.ParseFromString(encoded)) {
    stream.sink->Finish(absl::StatusCode::kInternal, "grpc: failed to unmarshal the received message");
    RemoveStream(stream.serial);
    return;
  }
  const base::Nanos begun = Now();
  switch (request.request_union_case()) {
    case etcdserverpb::WatchRequest::kCreateRequest:
      HandleCreate(stream, request.create_request());
      break;
    case etcdserverpb::WatchRequest::kCancelRequest:
      HandleCancel(stream, request.cancel_request().watch_id());
      break;
    case etcdserverpb::WatchRequest::kProgressRequest:
      HandleProgress(stream);
      break;
    case etcdserverpb::WatchRequest::REQUEST_UNION_NOT_SET:
      break;
  }
  timings_.requests.Observe(Now() - begun);
}

void WatchHub::Core::HandleCreate(Stream& stream, const etcdserverpb::WatchCreateRequest& request) {
  static constexpr std::string_view kFirstKey("\0", 1);
  const std::string_view key = request.key().empty() ? kFirstKey : std::string_view(request.key());
  const auto interval = base::KeyInterval::FromRequest(key, request.range_end());
  const int64_t start = request.start_revision();
  if (start < 0) return Refuse(stream, kCompactedReason);
  if (stream.options.permission) {
    if (const auto refusal = stream.options.permission(interval)) return Refuse(stream, *refusal);
  }
  if (interval.empty()) return Refuse(stream, kEmptyRangeReason);
  if (!HasRoomForWatch()) return Refuse(stream, kTooManyWatchesReason);
  int64_t id = request.watch_id();
  if (id == 0) {
    while (IsUsed(stream, stream.next_id)) ++stream.next_id;
    id = stream.next_id++;
  } else if (IsUsed(stream, id)) {
    return Refuse(stream, kDuplicateIdReason);
  }

  // A watch without a start revision begins after the store's revision, not after the hub's, which may be
  // lower: the client may already know about the writes in between.
  const int64_t current = store_.current_revision();
  Watcher& watcher = stream.watchers[id];
  watcher.stream = &stream;
  watcher.id = id;
  watcher.serial = next_watcher_++;
  watcher.flags = FlagsOf(request);
  watcher.next_revision = start == 0 ? current + 1 : start;
  watcher.progress_from = std::max(start, current);
  watcher.told = watcher.next_revision - 1;
  if (start > current) {
    watcher.flags |= Watcher::kStartsLater;
    stream.later_starts.insert(start);
  } else {
    stream.progress_target = std::max(stream.progress_target, current);
  }
  index_.Insert(watcher, interval);
  watcher_count_.fetch_add(1, std::memory_order_relaxed);
  SendHead(stream, current, {.watch_id = id, .created = true});
  if (watcher.has(Watcher::kProgressNotify) && stream.progress_watchers++ == 0) ArmProgress(stream);
  if (watcher.next_revision < store_.compact_revision() ||
      (watcher.next_revision <= revision_ && options_.await_commits == nullptr)) {
    SetState(watcher, Watcher::State::kBehind, watcher.next_revision);
    CatchUp();
  } else if (watcher.next_revision <= revision_) {
    SetState(watcher, Watcher::State::kNew, watcher.next_revision);
    AwaitCommits();
  }
}

bool WatchHub::Core::HasRoomForWatch() const {
  const auto watches = static_cast<size_t>(watcher_count_.load(std::memory_order_relaxed));
  const size_t taken = watches * kWatchBytes + index_.long_key_bytes() + compacted_ids_ * kCompactedIdBytes;
  return taken + kWatchBytes <= options_.max_watch_bytes;
}

void WatchHub::Core::Refuse(Stream& stream, std::string_view reason) {
  SendHead(stream, store_.current_revision(),
           {.watch_id = kNoWatch, .created = true, .canceled = true, .cancel_reason = reason});
}

bool WatchHub::Core::EndIfForbidden(Stream& stream) {
  if (stream.watchers.empty()) return false;
  const std::optional<std::string> refusal = stream.options.keeps_stream([&stream] {
    std::vector<base::KeyInterval> keys;
    for (const auto& [id, watcher] : stream.watchers) keys.push_back(WatcherIndex::IntervalOf(watcher));
    return keys;
  });
  if (!refusal) return false;
  // A client resumes at the last revision that it was told. If that is compacted, the watch would be lost, so it is
  // told even if it has not asked for progress.
  for (auto& [id, watcher] : stream.watchers) {
    if (watcher.told < store_.compact_revision()) TellProgress(watcher);
  }
  stream.sink->Finish(absl::StatusCode::kUnavailable, *refusal);
  RemoveStream(stream.serial);
  return true;
}

void WatchHub::Core::EndForbidden(Stream& stream) {
  for (auto next = stream.watchers.begin(); next != stream.watchers.end();) {
    Watcher& watcher = (next++)->second;
    const auto refusal = stream.options.keeps_permission(WatcherIndex::IntervalOf(watcher));
    if (!refusal) continue;
    CancelWith(watcher, *refusal);
  }
}

void WatchHub::Core::CancelWith(Watcher& watcher, std::string_view reason) {
  Stream& stream = *watcher.stream;
  const int64_t id = watcher.id;
  EraseWatcher(watcher);
  SendHead(stream, store_.current_revision(), {.watch_id = id, .canceled = true, .cancel_reason = reason});
}

void WatchHub::Core::HandleCancel(Stream& stream, int64_t id) {
  const auto it = stream.watchers.find(id);
  if (it != stream.watchers.end()) {
    EraseWatcher(it->second);
  } else if (stream.compacted_ids.erase(id) == 0) {
    return;
  } else {
    --compacted_ids_;
  }
  SendHead(stream, store_.current_revision(), {.watch_id = id, .canceled = true});
}

void WatchHub::Core::EraseWatcher(Watcher& watcher) {
  Stream& stream = *watcher.stream;
  if (watcher.state == Watcher::State::kReading) {
    std::replace(reading_.begin(), reading_.end(), &watcher, static_cast<Watcher*>(nullptr));
  }
  SetState(watcher, Watcher::State::kSynced, watcher.next_revision);  // removes it from the queues and counts
  index_.Remove(watcher);
  if (watcher.has(Watcher::kProgressNotify)) --stream.progress_watchers;
  if (watcher.has(Watcher::kStartsLater)) {
    stream.later_starts.erase(stream.later_starts.find(watcher.progress_from));
  }
  watcher_count_.fetch_sub(1, std::memory_order_relaxed);
  stream.watchers.erase(watcher.id);
}

void WatchHub::Core::HandleWritable(Stream& stream) {
  if (stream.unsynced == 0 || OverLimit(stream)) return;
  for (auto& [id, watcher] : stream.watchers) {
    if (watcher.state == Watcher::State::kBlocked) {
      SetState(watcher, Watcher::State::kBehind, watcher.next_revision);
    }
  }
  CatchUp();
}

// --- Progress ---

void WatchHub::Core::HandleProgress(Stream& stream) {
  if (stream.unsynced > 0) {  // as in etcd, there is no response then
    KVD_PROBE("watch/progress request of a stream that is behind");
    return;
  }
  // The client may have read the store's current revision. The response waits until the hub has reached it.
  stream.progress_target = std::max(stream.progress_target, store_.current_revision());
  if (stream.progress_requests++ > 0) return;  // already waiting
  if (!TryAnswerProgress(stream)) progress_waiting_.push_back(stream.serial);
}

void WatchHub::Core::AnswerProgress() {
  if (progress_waiting_.empty()) return;
  std::erase_if(progress_waiting_, [this](uint64_t serial) {
    Stream* stream = Find(serial);
    return stream == nullptr || TryAnswerProgress(*stream);
  });
}

bool WatchHub::Core::TryAnswerProgress(Stream& stream) {
  // O(1), so that a client with many watches cannot hold up others by asking again and again.
  const int64_t reached = std::max(revision_, stream.progress_target);
  const bool true_for_all =
      stream.unsynced == 0 && (stream.later_starts.empty() || *stream.later_starts.rbegin() <= reached);
  if (true_for_all && KVD_MUTANT("progress_ahead_of_events")) {
    SendHead(stream, stream.progress_target, {.watch_id = kNoWatch});
    stream.progress_requests = 0;
    return true;
  }
  if (true_for_all && revision_ < stream.progress_target) {
    KVD_PROBE("watch/progress waits for the hub");
    return false;
  }
  const int requests = std::exchange(stream.progress_requests, 0);
  for (int i = 0; true_for_all && i < requests; ++i) SendProgress(stream, kNoWatch);
  return true;
}

void WatchHub::Core::ArmProgress(Stream& stream) {
  if (stream.progress_timer != 0) return;
  base::Nanos delay = std::max(options_.progress_interval, kMinProgressInterval);
  delay += base::Nanos(static_cast<int64_t>(random_.Below(static_cast<uint64_t>(delay.count()) / 10)));
  stream.progress_timer = watch_.PostAfter(delay, [weak = weak_from_this(), serial = stream.serial] {
    const auto self = weak.lock();
    if (!self || self->abandoned_.load(std::memory_order_relaxed)) return;
    if (Stream* s = self->Find(serial)) self->ProgressTick(*s);
  });
}

void WatchHub::Core::ProgressTick(Stream& stream) {
  stream.progress_timer = 0;
  if (stream.progress_watchers == 0) return;
  const bool full = OverLimit(stream);
  for (auto& [id, watcher] : stream.watchers) {
    if (!watcher.has(Watcher::kProgressNotify)) continue;
    const bool idle = !watcher.has(Watcher::kSentSinceTick);
    watcher.flags &= static_cast<uint8_t>(~Watcher::kSentSinceTick);
    if (idle && !full) TellProgress(watcher);
  }
  ArmProgress(stream);
}

void WatchHub::Core::TellProgress(Watcher& watcher) {
  if (watcher.state != Watcher::State::kSynced || watcher.progress_from > revision_) return;
  SendProgress(*watcher.stream, watcher.id);
  watcher.told = revision_;
}

// A client that has not asked for progress responses may take each response for one with events.
bool WatchHub::Core::TellProgressUpTo(Stream& stream, int64_t revision) {
  if (stream.progress_watchers == 0) return true;
  const bool can_tell = revision <= revision_ && !OverLimit(stream);
  bool all_know = true;
  for (auto& [id, watcher] : stream.watchers) {
    if (!watcher.has(Watcher::kProgressNotify) || watcher.told >= revision) continue;
    if (can_tell) TellProgress(watcher);
    all_know = all_know && watcher.told >= revision;
  }
  return all_know;
}

void WatchHub::Core::NoteCompaction() {
  if (stream_count_.load(std::memory_order_relaxed) == 0) return;
  const int64_t compacted = store_.compact_revision();
  if (compacted_.load(std::memory_order_relaxed) == compacted) return;
  compacted_.store(compacted, std::memory_order_relaxed);
  Post([](Core& core) { core.TellOfCompaction(); });
}

void WatchHub::Core::TellOfCompaction() {
  constexpr base::Nanos kRetry = std::chrono::milliseconds(250);
  const int64_t compacted = compacted_.load(std::memory_order_relaxed);
  bool all_know = true;
  for (auto& [serial, stream] : streams_) all_know &= TellProgressUpTo(stream, compacted);
  if (all_know || std::exchange(tells_again_, true)) return;
  watch_.PostAfter(kRetry, [weak = weak_from_this()] {
    const auto self = weak.lock();
    if (!self || self->abandoned_.load(std::memory_order_relaxed)) return;
    self->tells_again_ = false;
    self->TellOfCompaction();
  });
}

}  // namespace kvd::server
