// Decides when the engine frees the disk space of dead data, and runs the steps of that reclaim (engine/reclaim.h).
// A reclaim that lacks disk space logs that once, and goes on when there is more.
//
// Threads: each step is a task of the given executor, which has to be the same in all calls. HintGarbage belongs to one
// thread, and the rest is thread-safe. Ownership: posted tasks hold a shared pointer. After Stop they do not use the
// store, so it may be destroyed. Errors: see Store::HintCompaction.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "base/executor.h"
#include "base/mutex.h"
#include "storage/engine/disk_budget.h"
#include "storage/engine/engine.h"
#include "storage/engine/reclaim.h"

namespace kvd::storage {

class StoreImpl;

class Reclaimer : public std::enable_shared_from_this<Reclaimer> {
 public:
  using Done = absl::AnyInvocable<void(absl::Status)>;

  explicit Reclaimer(StoreImpl& store);

  // `done` may be null, and must be null unless the scope is kAll.
  void Request(base::Executor& executor, ReclaimScope scope, Done done = nullptr);
  // See Store::HintGarbage.
  void HintGarbage(base::Executor& executor);
  // As Engine::MergeSmallFiles, on the calling thread. Does nothing while a reclaim is under way.
  void MergeSmallFiles();
  // See Store::reclaim_lacks_space.
  bool lacks_space() const { return lacks_space_; }
  // Waits for a running step.
  void Stop();

 private:
  struct Job {
    ReclaimScope scope = ReclaimScope::kAll;
    base::Nanos begun{0};
    std::unique_ptr<Reclaim> reclaim = nullptr;
    std::vector<Done> waiting = {};
    // While no step is possible.
    std::optional<base::Nanos> stalled_since = std::nullopt;
    base::Nanos pause{0};
    base::Nanos retry_at{0};
    int64_t retry_with_bytes = 0;  // a budget that ends the pause early
    std::optional<ReclaimStep::Outcome> logged = std::nullopt;
  };
  struct Sample {
    base::Nanos time;
    uint64_t put_bytes;
  };

  base::Nanos Now() const;
  int64_t Available() const;
  bool HasShrunk(const EngineSizes& sizes);
  void Add(ReclaimScope scope, Done done) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Run(base::Executor& executor);
  // These return the pause until the next call of Advance.
  base::Nanos Advance(Job& job) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  base::Nanos Begin(Job& job) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  base::Nanos Stall(Job& job, const ReclaimStep& step) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  base::Nanos End(Job& job, bool failed) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Report(Job& job, const absl::Status& result) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  StoreImpl& store_;
  const std::shared_ptr<DiskBudget> budget_;
  std::atomic<bool> lacks_space_{false};
  std::atomic<uint64_t> reclaimed_sweeps_{UINT64_MAX};  // Sweeper::passes at the last reclaim of kAll
  std::optional<Sample> sample_;                        // belongs to HintGarbage
  std::optional<uint64_t> disk_bytes_;                  // belongs to HintGarbage

  base::Mutex mutex_;  // held during a step
  bool stopped_ ABSL_GUARDED_BY(mutex_) = false;
  std::atomic<bool> scheduled_{false};  // written with the mutex held
  std::unique_ptr<Job> job_ ABSL_GUARDED_BY(mutex_);
  std::unique_ptr<Job> next_job_ ABSL_GUARDED_BY(mutex_);
  std::vector<base::Task> reports_ ABSL_GUARDED_BY(mutex_);  // run without the mutex
  base::Nanos failure_pause_ ABSL_GUARDED_BY(mutex_){0};
  base::Nanos paused_until_ ABSL_GUARDED_BY(mutex_){0};
};

}  // namespace kvd::storage
