// An executor that has a thread only while it has work.
//
// Another executor, the keeper, holds its timers and starts its thread. A thread that a caller started would inherit the
// caller's priority, which may be low. If the system refuses a thread, the tasks wait, an error is logged, and the keeper
// tries again.
//
// Thread-safety: as Executor. Ownership: borrows the keeper, which must have stopped before this object is destroyed, and
// must never wait for a task of it.
#pragma once

#include <deque>
#include <map>
#include <string>
#include <thread>
#include <utility>

#include "base/executor.h"
#include "base/mutex.h"

namespace kvd::base {

class OnDemandExecutor final : public Executor {
 public:
  // `name` and `nice`: as for ThreadExecutor. The thread exits when it has had no task for `linger`.
  OnDemandExecutor(std::string name, int nice, Executor& keeper, Nanos linger = std::chrono::seconds(1))
      : name_(std::move(name)), nice_(nice), keeper_(keeper), linger_(linger) {}
  ~OnDemandExecutor() override { Stop(); }

  void Post(Task task) override;
  void PostOrRun(Task task) override;
  TimerId PostAfter(Nanos delay, Task task) override;
  bool Cancel(TimerId id) override;
  Clock& clock() override { return keeper_.clock(); }
  bool IsCurrent() const override { return current_ == this; }
  // As ThreadExecutor::Stop.
  void Stop();

 private:
  struct Timer {
    Task task;
    TimerId at_keeper = 0;
  };

  void Wake() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Start(bool is_retry);
  void Work();
  // Releases the mutex meanwhile.
  void Run(Task task) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  Timer TakeTimer(TimerId id);

  static thread_local constinit const OnDemandExecutor* current_;

  const std::string name_;
  const int nice_;
  Executor& keeper_;
  const Nanos linger_;

  Mutex mutex_;
  CondVar changed_;
  std::deque<Task> queue_ ABSL_GUARDED_BY(mutex_);
  std::map<TimerId, Timer> timers_ ABSL_GUARDED_BY(mutex_);
  TimerId last_timer_ ABSL_GUARDED_BY(mutex_) = 0;
  bool has_thread_ ABSL_GUARDED_BY(mutex_) = false;  // or the keeper is about to start one
  bool is_busy_ ABSL_GUARDED_BY(mutex_) = false;     // a task runs, on whichever thread
  bool is_stopped_ ABSL_GUARDED_BY(mutex_) = false;
  std::thread thread_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::base
