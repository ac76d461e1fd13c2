// Collects input for a component that runs on one executor, and schedules the run that processes it.
//
// Everything that arrives before a run is processed by that run. For RaftDriver this means that many
// proposals share one write and one sync of the log. The caller chooses with RunMode where the run takes
// place: on the caller's thread it saves waking another one, which costs more than the run itself. For
// the same reason, the thread of a run also makes the next one if input has arrived meanwhile.
//
// Thread-safety: Put may be called from any thread. `process` runs as a task of the executor and calls Take.
// Ownership: borrows the executor, which must have stopped before the inbox is destroyed.
#pragma once

#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "base/executor.h"
#include "base/mutex.h"

namespace kvd::server {

enum class RunMode {
  // Process the inbox on the executor's own thread.
  kPost,
  // Process the inbox at once, on the caller's thread if the executor is idle. The caller holds no lock.
  kInlineNow,
  // The same, but when the caller's current task ends, so that several proposals of one task share one run.
  kInlineLater,
};

template <typename Contents>
class Inbox {
 public:
  Inbox(base::Executor& executor, absl::AnyInvocable<void()> process)
      : executor_(executor), process_(std::move(process)) {}

  // `put` adds to the contents, under the inbox's lock.
  void Put(absl::FunctionRef<void(Contents&)> put, RunMode mode) {
    base::Executor* const caller = base::Executor::OfThisThread();
    const bool later = mode == RunMode::kInlineLater && caller != nullptr;
    {
      base::MutexLock lock(mutex_);
      put(contents_);
      if (run_scheduled_ || (later && promised_by_ == caller)) return;
      if (later) {
        promised_by_ = caller;
      } else if (is_running_) {
        runs_again_ = true;
        return;
      } else {
        run_scheduled_ = true;
      }
    }
    if (later) {
      caller->Post([this] { KeepPromise(); });
    } else if (mode == RunMode::kInlineNow) {
      executor_.PostOrRun([this] { Run(); });
    } else {
      executor_.Post([this] { Run(); });
    }
  }

  // Exchanges the contents with *empty, so that both keep their allocations.
  void Take(Contents* empty) {
    base::MutexLock lock(mutex_);
    run_scheduled_ = false;
    runs_again_ = false;
    promised_by_ = nullptr;
    contents_.swap(*empty);
  }

 private:
  // In a row, because the thread of a caller has other work.
  static constexpr int kMostRuns = 2;

  void Run() {
    {
      base::MutexLock lock(mutex_);
      is_running_ = true;
    }
    for (int runs = 1;; ++runs) {
      process_();
      base::MutexLock lock(mutex_);
      if (runs_again_ && runs < kMostRuns) continue;
      is_running_ = false;
      if (!std::exchange(runs_again_, false)) return;
      run_scheduled_ = true;
      break;
    }
    executor_.Post([this] { Run(); });
  }

  void KeepPromise() {
    {
      base::MutexLock lock(mutex_);
      if (promised_by_ == nullptr) return;  // another run has processed the contents
      if (is_running_) {
        runs_again_ = true;
        return;
      }
    }
    executor_.PostOrRun([this] { Run(); });
  }

  base::Executor& executor_;
  absl::AnyInvocable<void()> process_;
  base::Mutex mutex_;
  Contents contents_ ABSL_GUARDED_BY(mutex_);
  // A task that processes the inbox is in the executor's queue, or about to be.
  bool run_scheduled_ ABSL_GUARDED_BY(mutex_) = false;
  bool is_running_ ABSL_GUARDED_BY(mutex_) = false;  // Run
  bool runs_again_ ABSL_GUARDED_BY(mutex_) = false;  // Run has to see to input that has arrived since Take
  // This caller's thread will process the inbox when its current task ends (kInlineLater). That task may take
  // long, so callers on other threads schedule a run of their own.
  const base::Executor* promised_by_ ABSL_GUARDED_BY(mutex_) = nullptr;
};

}  // namespace kvd::server
