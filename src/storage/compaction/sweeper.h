// The sweep, the physical part of compaction: removes the versions that a logical compaction has made
// unreachable from the index and from disk. It works in small slices with pauses between them.
//
// A sweep that a restart interrupts starts again: opening the store reads the remaining old versions into the
// index.
//
// A slice never waits for room on a full disk, because other tasks of the background executor expire leases
// and check the disk. It is retried later instead.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "base/executor.h"
#include "base/mutex.h"
#include "storage/index/key_index.h"

namespace kvd::storage {

class StoreImpl;

// Threads: slices run on the background executor. Ownership: posted tasks hold a shared pointer; after Stop
// they do nothing, so the store may be destroyed.
class Sweeper : public std::enable_shared_from_this<Sweeper> {
 public:
  explicit Sweeper(StoreImpl& store);
  ~Sweeper();

  // Sweeps for `compact_revision` once the present pass has ended, then runs `done`. Thread-safe.
  void Request(int64_t compact_revision, std::vector<absl::AnyInvocable<void()>> done);
  // The number of passes that have ended. Thread-safe.
  uint64_t passes() const { return passes_.load(std::memory_order_acquire); }
  // Whether a pass runs or is due. Thread-safe.
  bool busy() {
    const base::MutexLock lock(mu_);
    return scheduled_;
  }
  // The largest size before a sweep since ResetPeak, as KeyIndex::stored_bytes. Both are thread-safe.
  uint64_t peak_bytes() const { return peak_bytes_; }
  void ResetPeak();
  // Waits for a running slice. Later ones return without using the store. Thread-safe.
  void Stop();

 private:
  enum class Progress { kMoreToDo, kMoreToWrite, kNoRoom, kPassEnded };

  base::Nanos Now() const;
  void Schedule(base::Nanos delay);
  void RunSlice();
  Progress Advance() ABSL_EXCLUSIVE_LOCKS_REQUIRED(slice_mu_);
  void SweepSlice() ABSL_EXCLUSIVE_LOCKS_REQUIRED(slice_mu_);
  // These three return false if the engine has no room. The next slice calls them again.
  bool BeginPass() ABSL_EXCLUSIVE_LOCKS_REQUIRED(slice_mu_);
  bool WriteDeletions() ABSL_EXCLUSIVE_LOCKS_REQUIRED(slice_mu_);
  bool EndPass() ABSL_EXCLUSIVE_LOCKS_REQUIRED(slice_mu_);

  StoreImpl& store_;
  std::atomic<uint64_t> passes_{0};
  std::atomic<uint64_t> peak_bytes_{0};
  base::Mutex slice_mu_;  // held while a slice runs
  bool stopped_ ABSL_GUARDED_BY(slice_mu_) = false;

  base::Mutex mu_;
  int64_t requested_ ABSL_GUARDED_BY(mu_) = -1;
  bool scheduled_ ABSL_GUARDED_BY(mu_) = false;
  bool again_ ABSL_GUARDED_BY(mu_) = false;  // requested again during a pass
  std::vector<absl::AnyInvocable<void()>> waiting_ ABSL_GUARDED_BY(mu_);

  // State of the present pass.
  bool in_pass_ ABSL_GUARDED_BY(slice_mu_) = false;
  int64_t revision_ ABSL_GUARDED_BY(slice_mu_) = -1;
  std::string resume_ ABSL_GUARDED_BY(slice_mu_);
  bool at_end_ ABSL_GUARDED_BY(slice_mu_) = false;  // the pass has reached the last key of the index
  // Removed from the index, but not yet from the engine. The oldest one is the last.
  std::vector<DeadVersion> dead_ ABSL_GUARDED_BY(slice_mu_);
  bool kept_for_pins_ ABSL_GUARDED_BY(slice_mu_) = false;
  uint64_t dropped_ ABSL_GUARDED_BY(slice_mu_) = 0;
  base::Nanos started_ ABSL_GUARDED_BY(slice_mu_){0};
  std::vector<absl::AnyInvocable<void()>> done_ ABSL_GUARDED_BY(slice_mu_);
};

}  // namespace kvd::storage
