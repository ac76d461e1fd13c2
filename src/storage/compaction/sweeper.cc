#include "storage/compaction/sweeper.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/log.h"
#include "base/sites.h"
#include "storage/store_impl.h"

namespace kvd::storage {
namespace {

constexpr size_t kKeysPerLock = 128;         // keys to sweep before the index is unlocked for others
constexpr size_t kKeysPerSlice = 20'000;     // keys to sweep in one slice
constexpr size_t kRecordsPerSlice = 20'000;  // records to hash in one slice
// A commit waits for the write of the sweep, which takes some microseconds for each deletion. The gap lets it pass.
constexpr size_t kDeletionsPerWrite = 128;
constexpr base::Nanos kGapBetweenWrites = std::chrono::microseconds(300);
constexpr base::Nanos kRoomRetry = std::chrono::milliseconds(500);  // until a slice without room is retried

double Milliseconds(base::Nanos time) {
  return std::chrono::duration<double, std::milli>(time).count();
}

}  // namespace

base::Nanos Sweeper::Now() const {
  return store_.background().clock().Monotonic();
}

Sweeper::Sweeper(StoreImpl& store) : store_(store) {}
Sweeper::~Sweeper() = default;

void Sweeper::Request(int64_t compact_revision, std::vector<absl::AnyInvocable<void()>> done) {
  {
    base::MutexLock lock(mu_);
    if (compact_revision > requested_) requested_ = compact_revision;
    std::move(done.begin(), done.end(), std::back_inserter(waiting_));
    again_ = scheduled_;
    if (scheduled_) return;
    scheduled_ = true;
  }
  Schedule(base::Nanos(0));
}

void Sweeper::Schedule(base::Nanos delay) {
  auto slice = [self = shared_from_this()] { self->RunSlice(); };
  if (delay.count() == 0) {
    store_.background().Post(std::move(slice));
  } else {
    store_.background().PostAfter(delay, std::move(slice));
  }
}

void Sweeper::Stop() {
  base::MutexLock lock(slice_mu_);
  stopped_ = true;
}

void Sweeper::RunSlice() {
  std::vector<absl::AnyInvocable<void()>> done;
  {
    base::MutexLock slice(slice_mu_);
    if (stopped_) return;
    const base::Nanos begun = Now();
    const Progress progress = Advance();
    store_.stats().slice_ms.Observe(Milliseconds(Now() - begun));
    switch (progress) {
      case Progress::kMoreToDo:
        return Schedule(base::Nanos(store_.options().sweep_pause_ns));
      case Progress::kMoreToWrite:
        return Schedule(std::min(kGapBetweenWrites, base::Nanos(store_.options().sweep_pause_ns)));
      case Progress::kNoRoom:
        return Schedule(kRoomRetry);
      case Progress::kPassEnded:
        done = std::exchange(done_, {});
    }
  }
  for (auto& task : done) task();
}

Sweeper::Progress Sweeper::Advance() {
  if (!in_pass_ && !BeginPass()) return Progress::kNoRoom;
  if (!store_.compaction_hashes().ReadSlice(revision_, kRecordsPerSlice)) return Progress::kMoreToDo;
  if (dead_.empty() && !at_end_) SweepSlice();
  if (!WriteDeletions()) return Progress::kNoRoom;
  if (!dead_.empty()) return Progress::kMoreToWrite;
  if (!at_end_) return Progress::kMoreToDo;
  return EndPass() ? Progress::kPassEnded : Progress::kNoRoom;
}

bool Sweeper::BeginPass() {
  {
    base::MutexLock lock(mu_);
    revision_ = requested_;
    std::move(waiting_.begin(), waiting_.end(), std::back_inserter(done_));
    waiting_.clear();
  }
  // Latest records up to revision_ that are not in the engine yet could not be rebuilt from the history after the
  // sweep. Commits continue during this call, so a compaction that is requested meanwhile has to wait for the next pass.
  if (!store_.latest().WriteEarlier(revision_)) return false;
  peak_bytes_ = std::max(peak_bytes_.load(), store_.index().Read()->stored_bytes());
  in_pass_ = true;
  resume_.clear();
  at_end_ = false;
  kept_for_pins_ = false;
  dropped_ = 0;
  started_ = store_.background().clock().Monotonic();
  return true;
}

void Sweeper::SweepSlice() {
  const base::Nanos begun = Now();
  std::vector<DeadVersion> dead;
  size_t looked = 0;
  std::vector<int64_t> pins = store_.published().pins().Revisions();
  const size_t keys_per_lock = KVD_BUGGIFY("storage/sweep one key") ? 1 : kKeysPerLock;
  while (!at_end_ && looked < kKeysPerSlice &&
         dead.size() < static_cast<size_t>(store_.options().sweep_batch_revisions)) {
    std::string next;
    at_end_ = store_.index().Change()->Sweep(revision_, pins, resume_, keys_per_lock, &dead, &kept_for_pins_,
                                             &next);
    resume_ = std::move(next);
    looked += keys_per_lock;
    if (keys_per_lock == 1) break;
  }
  store_.stats().index_pause_ms.Observe(Milliseconds(Now() - begun));
  // The oldest go first, so that a crash leaves no record without its later tombstone. Also, the memtable starts the
  // search for a key at the place of the one before.
  std::sort(dead.begin(), dead.end(),
            [](const DeadVersion& a, const DeadVersion& b) { return a.revision > b.revision; });
  dropped_ += dead.size();
  dead_ = std::move(dead);
}

bool Sweeper::WriteDeletions() {
  if (dead_.empty()) return true;
  if (KVD_BUGGIFY("storage/no room for a sweep")) return false;
  const size_t count = std::min(dead_.size(), KVD_BUGGIFY("storage/one deletion") ? 1 : kDeletionsPerWrite);
  const std::vector<DeadVersion> oldest(dead_.rbegin(), dead_.rbegin() + static_cast<ptrdiff_t>(count));
  const std::unique_ptr<WriteBatch> deletions = store_.engine().NewBatch();
  for (const DeadVersion& v : oldest) {
    deletions->Delete(RevisionTableKey(v.revision, v.tombstone));
    if (v.large) deletions->Delete(LargeTableKey(v.revision));
  }
  if (!store_.history_census().Remove(oldest, store_.engine(), *deletions)) return false;
  dead_.resize(dead_.size() - count);
  if (dead_.empty()) dead_.shrink_to_fit();
  return true;
}

bool Sweeper::EndPass() {
  if (kept_for_pins_) {
    // Pinned versions are removed by another pass, after the reads that pin them have ended.
    store_.published().pins().OnDropBelow(revision_, [weak = weak_from_this(), revision = revision_] {
      if (auto self = weak.lock()) self->Request(revision, {});
    });
  } else {
    std::unique_ptr<WriteBatch> batch = store_.engine().NewBatch();
    batch->Put(TableKey(Table::kMeta, kSweptRevisionKey), EncodeRevisionMark(revision_));
    if (!store_.engine().TryWrite(*batch)) return false;
  }
  store_.history_census().ForgetBelow(revision_);
  in_pass_ = false;
  passes_.fetch_add(1, std::memory_order_release);
  const base::Nanos took = Now() - started_;
  StoreStats& stats = store_.stats();
  stats.compaction_ms.Observe(Milliseconds(took));
  stats.compacted_revisions.Add(dropped_);
  stats.last_compaction.Set(
      std::chrono::duration_cast<std::chrono::seconds>(store_.background().clock().Wall()).count());
  KVD_LOG(kInfo, "finished scheduled compaction", {"compact-revision", revision_}, {"dropped", dropped_},
          {"took-ms", static_cast<int64_t>(took.count() / 1'000'000)});
  bool again;
  {
    base::MutexLock lock(mu_);
    again = requested_ > revision_ || !waiting_.empty() || again_;
    again_ = false;
    scheduled_ = again;
  }
  if (again) Schedule(base::Nanos(0));
  return true;
}

void Sweeper::ResetPeak() {
  peak_bytes_ = store_.index().Read()->stored_bytes();
}

}  // namespace kvd::storage
