// Lets the timers of an executor wait for a beat, so that many periodic tasks share one wake-up. Tasks pass unchanged.
//
// No timer runs early. The owner calls Beat, pauses for a fixed time, and repeats that. A periodic task whose period is a
// multiple of that pause keeps its period. Before the first beat all timers are exact.
//
// Thread-safety: as Executor. Ownership: borrows the target, which must have stopped before this object is destroyed.
#pragma once

#include <atomic>
#include <map>

#include "base/executor.h"
#include "base/mutex.h"

namespace kvd::base {

class PacedExecutor final : public Executor {
 public:
  struct Options {
    Nanos exact_below{0};  // timers with a shorter delay never wait for a beat
    // If above 0, each task makes the waiting timers exact, and so many further ones.
    int exact_after_task = 0;
  };

  PacedExecutor(Executor& target, Options options) : target_(target), options_(options) {}

  // Runs the timers that are due: on the calling thread, if the target is idle or the caller is a task of it.
  void Beat();
  // Destroys the waiting timers and all later ones. Call it when the target has stopped.
  void Stop();

  void Post(Task task) override;
  void PostOrRun(Task task) override;
  TimerId PostAfter(Nanos delay, Task task) override;
  bool Cancel(TimerId id) override;
  Clock& clock() override { return target_.clock(); }
  bool IsCurrent() const override { return target_.IsCurrent(); }

 private:
  struct Timer {
    Nanos due{0};
    Task task;
    bool is_exact = false;  // the target has a timer for it
  };
  // The target's own IDs are lower.
  static constexpr TimerId kFirstId = TimerId{1} << 63;

  void NoteTask();
  Task Take(TimerId id);
  void Fire(TimerId id);

  Executor& target_;
  const Options options_;
  Mutex mutex_;
  std::atomic<int> exact_left_{0};  // written with the mutex held
  bool has_beat_ ABSL_GUARDED_BY(mutex_) = false;
  TimerId next_id_ ABSL_GUARDED_BY(mutex_) = kFirstId;
  std::map<TimerId, Timer> waiting_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::base
