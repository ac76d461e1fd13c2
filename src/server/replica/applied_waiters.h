// Callbacks that wait until the state machine has applied the log up to an index.
//
// Thread-safety: thread-safe. Callbacks run on the thread that calls Advance, Expire or FailAll, or on that
// of Wait if the index is reached already.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "common/errors/error.h"

namespace kvd::server {

class AppliedWaiters {
 public:
  using Callback = absl::AnyInvocable<void(Error)>;

  // A callback waits for at most `timeout`; Expire enforces that.
  AppliedWaiters(uint64_t applied, base::Clock& clock, base::Nanos timeout)
      : clock_(clock), timeout_(timeout), applied_(applied) {}

  void Wait(uint64_t index, Callback done) {
    {
      base::MutexLock lock(mutex_);
      if (index > applied_) {
        const base::Nanos deadline = clock_.Monotonic() + timeout_;
        if (waiting_.empty()) earliest_ = deadline;
        waiting_.emplace(index, Waiter{deadline, std::move(done)});
        return;
      }
    }
    done(Error::kOk);
  }

  // Callbacks whose time is up get kTimeoutWaitAppliedIndex. To be called several times a second.
  void Expire() {
    std::vector<Callback> late;
    {
      base::MutexLock lock(mutex_);
      const base::Nanos now = clock_.Monotonic();
      if (waiting_.empty() || now < earliest_) return;
      earliest_ = base::Nanos::max();
      for (auto it = waiting_.begin(); it != waiting_.end();) {
        if (it->second.deadline <= now) {
          late.push_back(std::move(it->second.done));
          it = waiting_.erase(it);
        } else {
          earliest_ = std::min(earliest_, it->second.deadline);
          ++it;
        }
      }
    }
    for (Callback& done : late) done(Error::kTimeoutWaitAppliedIndex);
  }

  void Advance(uint64_t applied) {
    std::vector<Callback> ready;
    {
      base::MutexLock lock(mutex_);
      if (applied > applied_) applied_ = applied;
      auto end = waiting_.upper_bound(applied_);
      for (auto it = waiting_.begin(); it != end; ++it) ready.push_back(std::move(it->second.done));
      waiting_.erase(waiting_.begin(), end);
    }
    for (Callback& done : ready) done(Error::kOk);
  }

  void FailAll(Error error) {
    std::multimap<uint64_t, Waiter> all;
    {
      base::MutexLock lock(mutex_);
      all.swap(waiting_);
    }
    for (auto& [index, waiter] : all) waiter.done(error);
  }

 private:
  struct Waiter {
    base::Nanos deadline;
    Callback done;
  };

  base::Clock& clock_;
  const base::Nanos timeout_;
  base::Mutex mutex_;
  uint64_t applied_ ABSL_GUARDED_BY(mutex_);
  std::multimap<uint64_t, Waiter> waiting_ ABSL_GUARDED_BY(mutex_);  // by index
  base::Nanos earliest_ ABSL_GUARDED_BY(mutex_){0};                  // no deadline in waiting_ is earlier
};

}  // namespace kvd::server
