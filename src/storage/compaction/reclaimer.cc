#include "storage/compaction/reclaimer.h"

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>

#include "base/backoff.h"
#include "base/log.h"
#include "base/sites.h"
#include "base/strings.h"
#include "storage/compaction/sweeper.h"
#include "storage/store_impl.h"

namespace kvd::storage {
namespace {

// HintGarbage frees dead data once they are this part of all large values, of the whole store, or of the disk space
// that is left for writes.
constexpr double kGarbageShare = 1.0 / 3;
// The engine finds dead data when about as much is written again. HintGarbage waits for that if it takes less than this
// time. So a steady load with hourly compactions, or more frequent ones, causes no further writes.
constexpr std::chrono::duration<double> kLongestWait = std::chrono::hours(2);
constexpr base::Nanos kShortReclaimPoll = std::chrono::milliseconds(50);
constexpr base::Nanos kLongReclaimPoll = std::chrono::milliseconds(500);
// Replaced files take a moment to go, so a shorter stall is not reported.
constexpr base::Nanos kStallPatience = std::chrono::seconds(2);
// After a full disk, RocksDB takes up to five seconds to notice free space.
constexpr base::Nanos kFlushPatience = std::chrono::seconds(5);
constexpr base::Backoff kStallBackoff{std::chrono::milliseconds(150), std::chrono::minutes(1)};
constexpr base::Backoff kFailureBackoff{std::chrono::seconds(30), std::chrono::minutes(30)};
constexpr char kNeedsSpace[] =
    "rewriting the database needs more free disk space; it goes on when there is more";

}  // namespace

Reclaimer::Reclaimer(StoreImpl& store)
    : store_(store),
      budget_(store.options().budget != nullptr ? store.options().budget
                                                : std::make_shared<DiskBudget>(DiskBudget::Options())) {}

base::Nanos Reclaimer::Now() const {
  return store_.background().clock().Monotonic();
}

int64_t Reclaimer::Available() const {
  return budget_->ForReclaim(store_.engine().Sizes().memory_bytes);
}

void Reclaimer::Stop() {
  store_.engine().StopCompacting();
  const base::MutexLock lock(mutex_);
  if (std::exchange(stopped_, true) || job_ == nullptr) return;
  job_->reclaim.reset();
  store_.stats().defragmenting.Set(0);
}

bool Reclaimer::HasShrunk(const EngineSizes& sizes) {
  Sweeper& sweeper = store_.sweeper();
  const Sample now{Now(), store_.stats().put_bytes.value()};
  const std::optional<Sample> before = std::exchange(sample_, now);
  if (!before || sweeper.busy() || reclaimed_sweeps_ == sweeper.passes()) return false;
  // A restart forgets the peak. But the files have each record at most twice.
  const uint64_t held = std::max(sweeper.peak_bytes(), sizes.disk_bytes / 2);
  const uint64_t dead_bytes = held - std::min(held, store_.index().Read()->stored_bytes());
  if (std::max(dead_bytes, sizes.garbage_bytes) < store_.options().min_garbage_bytes / 4) return false;
  const auto dead = static_cast<double>(dead_bytes);
  const auto surplus = static_cast<double>(budget_->Surplus());
  // The writes that would make the engine find the dead data do not fit.
  const double on_disk = static_cast<double>(sizes.disk_bytes) * dead / static_cast<double>(held + 1);
  if (std::max(on_disk, static_cast<double>(sizes.garbage_bytes)) > surplus) return true;
  const auto written = static_cast<double>(now.put_bytes - before->put_bytes);
  return dead > kGarbageShare * std::min(static_cast<double>(held), surplus) &&
         written * kLongestWait < dead * (now.time - before->time);
}

void Reclaimer::HintGarbage(base::Executor& executor) {
  const EngineSizes sizes = store_.engine().Sizes();
  if (HasShrunk(sizes) || KVD_BUGGIFY("storage/reclaim early")) {
    KVD_LOG(kInfo, "freeing the disk space of compacted data", {"disk-bytes", sizes.disk_bytes});
    Request(executor, ReclaimScope::kAll);
  } else if (sizes.garbage_bytes >= store_.options().min_garbage_bytes &&
             static_cast<double>(sizes.garbage_bytes) >
                 kGarbageShare * static_cast<double>(sizes.separate_bytes)) {
    Request(executor, ReclaimScope::kLargeValues);
  } else if (std::exchange(disk_bytes_, sizes.disk_bytes).value_or(sizes.disk_bytes) != sizes.disk_bytes) {
    executor.Post([self = shared_from_this()] { self->MergeSmallFiles(); });
  }
}

void Reclaimer::MergeSmallFiles() {
  if (scheduled_) return;  // its steps could keep the mutex from this thread until their end
  const base::MutexLock lock(mutex_);
  if (!stopped_ && job_ == nullptr) store_.engine().MergeSmallFiles(*budget_);
}

void Reclaimer::Request(base::Executor& executor, ReclaimScope scope, Done done) {
  if (scope == ReclaimScope::kAll) reclaimed_sweeps_ = store_.sweeper().passes();
  executor.Post([self = shared_from_this(), &executor, scope, done = std::move(done)]() mutable {
    {
      const base::MutexLock lock(self->mutex_);
      self->Add(scope, std::move(done));
      if (self->scheduled_.exchange(true)) return;
    }
    self->Run(executor);
  });
}

void Reclaimer::Add(ReclaimScope scope, Done done) {
  const bool covered = job_ != nullptr && job_->scope >= scope;
  if (scope != ReclaimScope::kAll && (stopped_ || covered || Now() < paused_until_)) return;
  // A reclaim that makes progress is not restarted, or frequent requests would keep it from ending.
  const bool follows = covered && job_->reclaim != nullptr && !job_->stalled_since;
  std::unique_ptr<Job>& job = follows ? next_job_ : job_;
  auto added = std::make_unique<Job>();
  added->scope = scope;
  if (job != nullptr) {
    added->waiting = std::move(job->waiting);
    added->logged = job->logged;
  }
  if (done) added->waiting.push_back(std::move(done));
  if (!stopped_) added->begun = Now();
  job = std::move(added);
}

void Reclaimer::Run(base::Executor& executor) {
  std::vector<base::Task> reports;
  {
    const base::MutexLock lock(mutex_);
    base::Nanos pause{0};
    if (job_ != nullptr && stopped_) {
      Report(*job_, absl::AbortedError("the database was closed or replaced"));
      job_ = std::move(next_job_);
    } else if (job_ != nullptr) {
      pause = Advance(*job_);
    }
    reports.swap(reports_);
    scheduled_ = job_ != nullptr;
    if (scheduled_)
      executor.PostAfter(pause, [self = shared_from_this(), &executor] { self->Run(executor); });
  }
  for (base::Task& report : reports) report();
}

base::Nanos Reclaimer::Advance(Job& job) {
  if (!store_.engine().damage().failure().empty()) return End(job, /*failed=*/true);
  if (job.stalled_since && Now() < job.retry_at && Available() < job.retry_with_bytes)
    return Now() - *job.stalled_since < kStallPatience ? kShortReclaimPoll : kLongReclaimPoll;
  if (job.scope == ReclaimScope::kAll) store_.stats().defragmenting.Set(1);
  if (job.reclaim == nullptr) return Begin(job);
  const ReclaimStep step = job.reclaim->Step();
  if (step.outcome == ReclaimStep::Outcome::kNoSpace || step.outcome == ReclaimStep::Outcome::kPinned)
    return Stall(job, step);
  if (step.outcome != ReclaimStep::Outcome::kMoreToDo)
    return End(job, step.outcome == ReclaimStep::Outcome::kFailed);
  job.stalled_since.reset();
  job.pause = {};
  lacks_space_ = false;
  return {};
}

base::Nanos Reclaimer::Begin(Job& job) {
  Engine& engine = store_.engine();
  if (job.scope == ReclaimScope::kAll) {
    Sweeper& sweeper = store_.sweeper();
    const uint64_t unflushed = engine.Sizes().memory_bytes;
    if (const uint64_t missing = budget_->MissingForFlush(unflushed); missing > 0)
      return Stall(job, {ReclaimStep::Outcome::kNoSpace, missing});
    const uint64_t sweeps = sweeper.passes();
    if (!engine.TryFlush()) {
      if (!engine.WaitForRoom()) return End(job, /*failed=*/true);
      // A quota of the file system does not show in the free space.
      const auto missing = static_cast<uint64_t>(std::max<int64_t>(-budget_->Surplus(), 0));
      if (missing == 0 && Now() - job.begun < kFlushPatience) return kLongReclaimPoll;
      return Stall(job, {ReclaimStep::Outcome::kNoSpace, std::max(missing, unflushed + 1)});
    }
    reclaimed_sweeps_ = sweeps;
    sweeper.ResetPeak();
  }
  job.stalled_since.reset();
  job.reclaim = engine.NewReclaim(job.scope, *budget_);
  return job.reclaim == nullptr ? End(job, /*failed=*/false) : base::Nanos(0);
}

base::Nanos Reclaimer::Stall(Job& job, const ReclaimStep& step) {
  const bool pinned = step.outcome == ReclaimStep::Outcome::kPinned;
  const base::Nanos since = job.stalled_since.value_or(Now());
  job.stalled_since = since;
  job.pause = kStallBackoff.After(job.pause);
  job.retry_at = pinned ? Now() : Now() + job.pause;
  job.retry_with_bytes = Available() + static_cast<int64_t>(step.missing_bytes);
  if (Now() - since < kStallPatience) return kShortReclaimPoll;
  store_.stats().defragmenting.Set(0);
  lacks_space_ = !pinned;
  const bool is_new = std::exchange(job.logged, step.outcome) != step.outcome;
  if (is_new && job.scope == ReclaimScope::kAll) store_.stats().defragment_seconds.Observe(Now() - job.begun);
  if (pinned) {
    if (is_new)
      KVD_LOG(kInfo, "freeing disk space waits for a backup, a snapshot or a hash that reads the old data");
    Report(job, absl::UnavailableError("a backup, a snapshot or a hash still reads the deleted data"));
  } else {
    const std::string cause = step.kept_bytes == 0
                                  ? ""
                                  : base::StrCat("replacing files of ", step.kept_bytes,
                                                 " bytes frees no space; a snapshot of the volume, a copy "
                                                 "that shares their blocks, or a reader probably keeps them");
    if (is_new && cause.empty()) {
      KVD_LOG(kWarn, kNeedsSpace, {"missing-bytes", step.missing_bytes});
    } else if (is_new) {
      KVD_LOG(kWarn, kNeedsSpace, {"missing-bytes", step.missing_bytes}, {"cause", cause});
    }
    Report(job, absl::ResourceExhaustedError(base::StrCat("the defragmentation needs ", step.missing_bytes,
                                                          " more bytes of free disk space",
                                                          cause.empty() ? "" : ": ", cause)));
  }
  if (next_job_ != nullptr) job_ = std::move(next_job_);
  return kLongReclaimPoll;
}

base::Nanos Reclaimer::End(Job& job, bool failed) {
  failure_pause_ = failed ? kFailureBackoff.After(failure_pause_) : base::Nanos(0);
  paused_until_ = Now() + failure_pause_;
  lacks_space_ = false;
  if (job.scope == ReclaimScope::kAll) {
    store_.stats().defragmenting.Set(0);
    store_.stats().defragment_seconds.Observe(Now() - job.begun);
  }
  const Damage& damage = store_.engine().damage();
  const std::string error = damage.error();
  Report(job, !failed                    ? absl::OkStatus()
              : error.empty()            ? absl::AbortedError("the database was closed or replaced")
              : damage.failure().empty() ? absl::DataLossError(error)
                                         : absl::AbortedError(error));
  job_ = std::move(next_job_);
  return {};
}

void Reclaimer::Report(Job& job, const absl::Status& result) {
  for (Done& done : std::exchange(job.waiting, {}))
    reports_.emplace_back([done = std::move(done), result]() mutable { done(result); });
}

}  // namespace kvd::storage
