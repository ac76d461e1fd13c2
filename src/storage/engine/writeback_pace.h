// Decides the size of the steps in which a database writes its files, and the time between them
// (docs/decisions/0040-paced-writeback.md).
//
// Thread-safety: thread-safe; all files of a database share one object. Sizes are in bytes. Errors: none.
#pragma once

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>

#include "absl/base/thread_annotations.h"
#include "base/clock.h"
#include "base/mutex.h"

namespace kvd::storage {

class WritebackPace {
 public:
  static constexpr uint64_t kStepBytes = uint64_t{512} << 10;
  static constexpr uint64_t kHurriedStepBytes = 4 * kStepBytes;

  // While the database is behind, or after Hurry, steps are larger and have no pauses.
  void SetBehind(bool behind) { behind_ = behind; }
  void Hurry() { hurried_ = true; }
  uint64_t step_bytes() const { return is_urgent() ? kHurriedStepBytes : kStepBytes; }

  // The pauses spare the log. So there are none while the database gets no writes.
  void OnWrite() { has_write_.store(true, std::memory_order_relaxed); }

  // How long the caller has to pause before its next step. `now` is a monotonic time.
  base::Nanos TakeTurn(base::Nanos now) {
    if (is_urgent()) return {};
    const base::MutexLock lock(mutex_);
    if (has_write_.exchange(false, std::memory_order_relaxed)) idle_from_ = now + kIdleAfter;
    if (now >= idle_from_) return {};
    const base::Nanos turn = std::max(now, next_turn_);
    next_turn_ = turn + interval_;
    return turn - now;
  }

  // A step has waited so long for the disk. A long wait means that the log has waited too.
  void OnStep(base::Nanos waited) {
    if (is_urgent()) return;
    const base::MutexLock lock(mutex_);
    if (waited < kLongWait) {
      interval_ -= interval_ / kDecayPart;
    } else if (waited > interval_) {
      // Never above the wait, so that a disk on which each step takes so long loses no throughput.
      interval_ = std::min({interval_ + waited / kGrowthPart, waited, kLongestInterval});
    }
  }

 private:
  static constexpr base::Nanos kLongWait = std::chrono::milliseconds(20);
  static constexpr base::Nanos kLongestInterval = std::chrono::milliseconds(100);
  static constexpr base::Nanos kIdleAfter = std::chrono::seconds(1);
  static constexpr int kGrowthPart = 8;
  static constexpr int kDecayPart = 128;

  bool is_urgent() const { return behind_ || hurried_; }

  std::atomic<bool> behind_{false};
  std::atomic<bool> hurried_{false};
  std::atomic<bool> has_write_{false};  // since the last turn
  base::Mutex mutex_;
  base::Nanos idle_from_ ABSL_GUARDED_BY(mutex_){0};
  base::Nanos interval_ ABSL_GUARDED_BY(mutex_){0};  // between the beginnings of two steps
  base::Nanos next_turn_ ABSL_GUARDED_BY(mutex_){0};
};

}  // namespace kvd::storage
