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
  // Flushes and compactions together write so many bytes for each committed byte, but at least so many in a second.
  static constexpr double kBytesPerCommittedByte = 6;
  static constexpr double kLeastBytesPerSecond = 12e6;

  enum class Job : uint8_t { kFlush, kCompaction };

  // Exists while a thread waits for a flush or a compaction. Steps have no pauses meanwhile.
  class Awaited {
   public:
    explicit Awaited(WritebackPace& pace) : pace_(pace) { ++pace_.waiting_threads_; }
    ~Awaited() { --pace_.waiting_threads_; }
    Awaited(const Awaited&) = delete;
    Awaited& operator=(const Awaited&) = delete;

   private:
    WritebackPace& pace_;
  };

  // While the database is behind, or after Hurry, steps are larger and have no pauses.
  void SetBehind(bool behind) { behind_ = behind; }
  void Hurry() { hurried_ = true; }
  uint64_t step_bytes() const { return is_urgent() ? kHurriedStepBytes : kStepBytes; }

  // A commit without records counts too, because the pauses spare the log.
  void OnCommit(uint64_t record_bytes) {
    committed_.fetch_add(std::max<uint64_t>(record_bytes, 1), std::memory_order_relaxed);
  }

  // Zero: the job may take a step now. Otherwise it has to ask again after so long. `now` is a monotonic time.
  // REQUIRES: one flush runs at a time.
  base::Nanos TakeTurn(Job job, base::Nanos now) {
    const base::MutexLock lock(mutex_);
    SampleLoad(now);
    const auto interval = std::chrono::duration_cast<base::Nanos>(
        Seconds(kStepBytes / std::max(kLeastBytesPerSecond, kBytesPerCommittedByte * load_)));
    const bool pauses = !is_urgent() && waiting_threads_ == 0 && now < idle_from_;
    const bool is_early = pauses && now < next_turn_;
    if (job == Job::kFlush) flush_waits_ = is_early;
    if (is_early) return next_turn_ - now;
    // A flush holds memory, so a compaction gets only the turns that it leaves.
    if (pauses && flush_waits_) return interval;
    if (pauses) next_turn_ = std::max(next_turn_, now - kMostLateness) + interval;
    return {};
  }

 private:
  using Seconds = std::chrono::duration<double>;

  static constexpr Seconds kLoadWindow{1};
  static constexpr base::Nanos kIdleAfter = std::chrono::seconds(1);
  // So much of a late step is made up for. Otherwise each late wake-up would lower the rate.
  static constexpr base::Nanos kMostLateness = std::chrono::milliseconds(5);

  bool is_urgent() const { return behind_ || hurried_; }

  // A moving average, in which the time since the last sample weighs against kLoadWindow.
  void SampleLoad(base::Nanos now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    const uint64_t bytes = committed_.exchange(0, std::memory_order_relaxed);
    const Seconds elapsed = std::max(now - sampled_at_, base::Nanos(0));
    sampled_at_ = std::max(now, sampled_at_);
    load_ = (load_ * kLoadWindow.count() + static_cast<double>(bytes)) / (kLoadWindow + elapsed).count();
    if (bytes > 0) idle_from_ = now + kIdleAfter;
  }

  std::atomic<bool> behind_{false};
  std::atomic<bool> hurried_{false};
  std::atomic<int> waiting_threads_{0};
  std::atomic<uint64_t> committed_{0};  // since the last sample
  base::Mutex mutex_;
  double load_ ABSL_GUARDED_BY(mutex_) = 0;  // committed bytes per second
  base::Nanos sampled_at_ ABSL_GUARDED_BY(mutex_){0};
  base::Nanos idle_from_ ABSL_GUARDED_BY(mutex_){0};
  base::Nanos next_turn_ ABSL_GUARDED_BY(mutex_){0};
  bool flush_waits_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace kvd::storage
