#include "server/watch/watch_hub.h"

#include <algorithm>
#include <utility>

#include "base/sites.h"
#include "server/watch/hub_core.h"
#include "storage/store.h"

namespace kvd::server {
namespace {
// Drain sends its events at the end of a revision once there are this many, so that the lists stay small.
constexpr size_t kMaxDue = size_t{64} * 1024;
}  // namespace

WatchHub::Core::Core(Options options, const storage::Store& store, const HeaderSource& headers,
                     base::Executor& watch, base::Executor& background)
    : options_(options),
      store_(store),
      headers_(headers),
      watch_(watch),
      background_(background),
      revision_(store_.current_revision()),
      random_(base::Random(options.seed).Split("watch progress")),
      index_(base::Random(options.seed).Split("watch index")) {}

void WatchHub::Core::OnCommit(int64_t last_revision, absl::Span<const storage::Event> events) {
  bool post;
  {
    base::MutexLock lock(intake_mu_);
    if (intake_.streams == 0 && !intake_.posted) {
      intake_.skipped_to = last_revision;
      return;
    }
    size_t bytes = 0;
    for (const storage::Event& e : events) bytes += sizeof e + e.kv.size() + e.previous.size();
    if (intake_.skipped_to != 0 || intake_.bytes + bytes > options_.max_backlog_bytes ||
        KVD_BUGGIFY("watch/left to history")) {
      KVD_PROBE("watch/backlog full");
      intake_.skipped_to = last_revision;
    } else {
      intake_.commits.push_back({last_revision, {events.begin(), events.end()}, bytes, Now()});
      intake_.bytes += bytes;
      backlog_events_.fetch_add(static_cast<int64_t>(events.size()), std::memory_order_relaxed);
    }
    post = !std::exchange(intake_.posted, true);
  }
  if (post) PostDrain();
}

// If the watch executor is idle, the apply thread delivers the events itself, which saves waking another
// thread. It does so after its present task, when the clients that wait for the commit have their responses.
void WatchHub::Core::PostDrain() {
  base::Executor* const here = base::Executor::OfThisThread();
  if (here == nullptr) return Post([](Core& core) { core.DrainOrPost(); });
  here->Post([self = shared_from_this()] {
    self->watch_.PostOrRun([self] {
      if (!self->abandoned_.load(std::memory_order_relaxed)) self->DrainOrPost();
    });
  });
}

// Runs on the watch thread, or on the apply thread in its place. The apply thread only does short deliveries.
void WatchHub::Core::DrainOrPost() {
  if (base::Executor::OfThisThread() == &watch_ || HasLittleToDeliver()) return Drain();
  KVD_PROBE("watch/too much for the apply thread");
  Post([](Core& core) { core.Drain(); });
}

bool WatchHub::Core::HasLittleToDeliver() {
  constexpr size_t kFewEvents = 8;
  constexpr size_t kFewDeliveries = 32;
  constexpr size_t kFewBytes = size_t{64} * 1024;
  if (!progress_waiting_.empty()) return false;
  base::MutexLock lock(intake_mu_);
  if (intake_.skipped_to != 0 || intake_.bytes > kFewBytes) return false;
  size_t events = 0;
  size_t deliveries = 0;
  for (const Intake::Commit& commit : intake_.commits) {
    for (const storage::Event& event : commit.events) {
      const bool needs_read = event.previous.empty() && !event.is_create();  // for the previous record
      const auto takes_little = [&deliveries, needs_read](Watcher& watcher) {
        return ++deliveries <= kFewDeliveries && !(needs_read && watcher.has(Watcher::kPrevKv));
      };
      if (++events > kFewEvents || !index_.Match(event.key, takes_little)) return false;
    }
  }
  return true;
}

void WatchHub::Core::OnReplaced(int64_t current_revision) {
  bool post;
  {
    base::MutexLock lock(intake_mu_);
    KVD_PROBE("watch/store replaced");
    int64_t dropped = 0;
    for (const Intake::Commit& commit : intake_.commits)
      dropped += static_cast<int64_t>(commit.events.size());
    backlog_events_.fetch_sub(dropped, std::memory_order_relaxed);
    intake_.commits.clear();
    intake_.bytes = 0;
    intake_.skipped_to = current_revision;
    post = !std::exchange(intake_.posted, true);
  }
  if (post) Post([](Core& core) { core.Drain(); });
}

// Delivers about one slice of commits, then posts itself again, so that other tasks can run between.
void WatchHub::Core::Drain() {
  std::vector<Intake::Commit> commits;
  int64_t skipped_to = 0;
  bool more = false;
  {
    base::MutexLock lock(intake_mu_);
    size_t bytes = 0;
    while (!intake_.commits.empty() && bytes < options_.slice_bytes) {
      bytes += intake_.commits.front().bytes;
      commits.push_back(std::move(intake_.commits.front()));
      intake_.commits.pop_front();
    }
    intake_.bytes -= bytes;
    more = intake_.posted = !intake_.commits.empty();
    if (!more) skipped_to = std::exchange(intake_.skipped_to, 0);
  }
  size_t batch_bytes = 0;
  for (const Intake::Commit& commit : commits) {
    int64_t current = 0;
    for (const storage::Event& event : commit.events) {
      if (event.revision.main != current) {
        if (batch_bytes >= options_.slice_bytes || due_.size() >= kMaxDue) {
          Flush(current);
          batch_bytes = 0;
        }
        current = event.revision.main;
      }
      batch_bytes += event.kv.size();
      uint32_t position = Watcher::kNoSlot;
      index_.Match(event.key, [&](Watcher& watcher) {
        if (watcher.state == Watcher::State::kSynced) AddDue(watcher, event, &position);
        return true;
      });
    }
    revision_ = commit.last_revision;
    backlog_events_.fetch_sub(static_cast<int64_t>(commit.events.size()), std::memory_order_relaxed);
  }
  Flush(revision_);
  const base::Nanos now = commits.empty() ? base::Nanos(0) : Now();
  for (const Intake::Commit& commit : commits) timings_.delay.Observe(now - commit.committed);
  if (skipped_to != 0) SkipTo(skipped_to);
  CatchUp();  // Flush may have left events to history
  AnswerProgress();
  if (more) Post([](Core& core) { core.Drain(); });
}

// The events after revision_, up to `revision`, were not queued. Synced watchers read them from history.
void WatchHub::Core::SkipTo(int64_t revision) {
  for (auto& [serial, stream] : streams_) {
    for (auto& [id, watcher] : stream.watchers) {
      if (watcher.state != Watcher::State::kSynced) continue;
      const int64_t next = std::max(watcher.next_revision, revision_ + 1);
      if (next <= revision) SetState(watcher, Watcher::State::kBehind, next);
    }
  }
  revision_ = revision;  // lower only after wrong data were replaced
  CatchUp();
}

WatchHub::Stats WatchHub::Core::stats() const {
  Stats s;
  s.streams = stream_count_.load(std::memory_order_relaxed);
  s.watchers = watcher_count_.load(std::memory_order_relaxed);
  s.unsynced_watchers = unsynced_count_.load(std::memory_order_relaxed);
  s.events_sent = events_sent_.load(std::memory_order_relaxed);
  s.backlog_events = backlog_events_.load(std::memory_order_relaxed);
  s.waiting_bytes = waiting_bytes_->load(std::memory_order_relaxed);
  base::MutexLock lock(intake_mu_);
  s.waiting_bytes += static_cast<int64_t>(intake_.bytes);
  return s;
}

namespace {

class StreamHandle final : public WatchStream {
 public:
  StreamHandle(std::shared_ptr<WatchHub::Core> core, uint64_t serial)
      : core_(std::move(core)), serial_(serial) {}
  ~StreamHandle() override { Close(); }
  void OnRequest(std::string_view encoded) override { core_->Request(serial_, encoded); }
  void OnWritable() override { core_->Writable(serial_); }
  void Close() override { core_->Close(serial_); }

 private:
  std::shared_ptr<WatchHub::Core> core_;
  uint64_t serial_;
};

}  // namespace

class WatchHub::Observer final : public storage::StoreObserver {
 public:
  explicit Observer(Core& core) : core_(core) {}
  void OnCommit(int64_t, int64_t last_revision, absl::Span<const storage::Event> events) override {
    core_.OnCommit(last_revision, events);
  }
  void OnReplaced(int64_t current_revision) override { core_.OnReplaced(current_revision); }

 private:
  Core& core_;
};

WatchHub::WatchHub(Options options, const storage::Store& store, const HeaderSource& headers,
                   base::Executor& watch, base::Executor& background)
    : core_(std::make_shared<Core>(options, store, headers, watch, background)),
      observer_(std::make_unique<Observer>(*core_)) {}

WatchHub::~WatchHub() {
  core_->Abandon();
}

storage::StoreObserver& WatchHub::observer() {
  return *observer_;
}

std::unique_ptr<WatchStream> WatchHub::Open(std::shared_ptr<WatchSink> sink, WatchStreamOptions options) {
  const uint64_t serial = core_->Open(std::move(sink), std::move(options));
  return std::make_unique<StreamHandle>(core_, serial);
}

void WatchHub::RecheckPermissions() {
  core_->RecheckPermissions();
}

void WatchHub::HoldHistory(bool hold) {
  core_->HoldHistory(hold);
}

void WatchHub::Shutdown(absl::StatusCode code, std::string_view message) {
  core_->Shutdown(code, std::string(message));
}

void WatchHub::EndStreams(absl::StatusCode code, std::string_view message) {
  core_->EndStreams(code, std::string(message));
}

void WatchHub::NoteCompaction() {
  core_->NoteCompaction();
}

WatchHub::Stats WatchHub::stats() const {
  return core_->stats();
}
std::vector<WatchLag> WatchHub::lags() const {
  return core_->lags();
}
void WatchHub::NoteLags() {
  core_->NoteLags();
}
const WatchHub::Timings& WatchHub::timings() const {
  return core_->timings();
}
size_t WatchHub::max_queued_bytes() const {
  return core_->options().max_queued_bytes;
}

}  // namespace kvd::server
