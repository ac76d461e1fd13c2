// A thread of an application that waits for its own write has nothing else to do, so it may run the steps of
// that write in place of the threads of their executors. Unlike a network thread, it may wait for the disk.
// A caller that must stay free lends another thread of the library instead.
//
// Thread-safety: an object belongs to the thread that made it.
#pragma once

#include <utility>

#include "base/executor.h"
#include "base/sites.h"

namespace kvd::base {

class LentThread {
 public:
  // Lends the thread of `executor` for what the calling thread begins while this object exists. `executor` is
  // borrowed. Null: no thread is lent meanwhile.
  explicit LentThread(Executor* executor) : outer_(std::exchange(current_, executor)) {}
  ~LentThread() { current_ = outer_; }
  LentThread(const LentThread&) = delete;
  LentThread& operator=(const LentThread&) = delete;

  // The executor that the calling thread lends, or null.
  static Executor* Current() { return current_; }
  // The calling thread lends none any more.
  static void Decline() { current_ = nullptr; }

 private:
  static inline thread_local constinit Executor* current_ = nullptr;
  Executor* const outer_;
};

// Posts a task that may wait for the disk. A lent thread runs it after its present task, if `target` is idle
// then. So tasks that are posted to `target` later may run earlier.
// A template, so that the detour of a task with one capture needs no allocation.
template <typename Step>
void PostOrBorrow(Executor& target, Step task) {
  // The simulation has no threads to lend, but it has the same orders of tasks.
  Executor* const via = KVD_BUGGIFY("executor/task takes a detour") ? &target : LentThread::Current();
  if (via == nullptr) return target.Post(std::move(task));
  via->Post([&target, step = std::move(task)]() mutable { target.PostOrRun(std::move(step)); });
}

}  // namespace kvd::base
