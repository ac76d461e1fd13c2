// Executors run the tasks of the components. A component never starts a thread and never sleeps: it posts
// tasks and timers to the executors that it was given. In the process an executor is a thread
// (ThreadExecutor). In the simulation one seeded scheduler runs the tasks of all executors
// (tests/support/sim_executor.h).
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "base/clock.h"

namespace kvd::base {

using Task = absl::AnyInvocable<void()>;

// Runs its tasks one at a time, in the order of Post.
//
// Thread-safety: every method may be called from any thread, also from within a task. When the executor
// stops, tasks that are still queued are destroyed without being run.
class Executor {
 public:
  using TimerId = uint64_t;  // never 0

  virtual ~Executor() = default;
  virtual void Post(Task task) = 0;
  // If the executor is idle, runs the task on the calling thread before this call returns, which saves waking
  // another thread; otherwise queues the task like Post. IsCurrent() is true while the task runs, on
  // whichever thread that is. Use it for short tasks only, and never while holding a lock.
  virtual void PostOrRun(Task task) { Post(std::move(task)); }
  // Runs the task once, when at least `delay` has passed on this executor's clock.
  virtual TimerId PostAfter(Nanos delay, Task task) = 0;
  // True if this call prevented the timer's task from running. False if the task has run, is running, or was
  // cancelled before.
  virtual bool Cancel(TimerId id) = 0;
  virtual Clock& clock() = 0;
  // True if the caller is within a task of this executor.
  virtual bool IsCurrent() const = 0;

  // The executor that owns the calling thread; null on a thread that belongs to no executor. While PostOrRun
  // runs a task of executor A on the thread of executor B, this is B and A.IsCurrent() is true.
  static Executor* OfThisThread() { return of_this_thread_; }

 protected:
  static thread_local constinit Executor* of_this_thread_;
};

// An executor with a thread of its own.
class ThreadExecutor final : public Executor {
 public:
  // `name` is the thread's name, of which the system shows 15 bytes. `nice` is its priority as in
  // setpriority(2): above 0 it gets less of the processor than other threads. Use that for long, background
  // work that never holds a lock which threads of normal priority wait for.
  explicit ThreadExecutor(std::string name, int nice = 0, Clock& clock = SystemClock());
  ~ThreadExecutor() override;  // calls Stop()

  void Post(Task task) override;
  void PostOrRun(Task task) override;
  TimerId PostAfter(Nanos delay, Task task) override;
  bool Cancel(TimerId id) override;
  Clock& clock() override;
  bool IsCurrent() const override;
  // Waits for the running task, destroys the queued ones and joins the thread. May be called more than once,
  // but not from within a task of this executor.
  void Stop();

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace kvd::base
