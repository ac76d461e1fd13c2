// A thread that is lent to the member (base/lent_thread.h) in place of a caller that must stay free for its timeout,
// its stop token or other work. It writes the log and applies the entry, which saves the wake-up between the two.
// While writes follow one another closely, it polls for the next one, which saves a second wake-up.
// The thread exists only while there are writes.
//
// Thread-safety: as base::Executor. Ownership: borrows the loop, which keeps its timers.
#pragma once

#include <atomic>
#include <thread>
#include <vector>

#include "base/executor.h"
#include "base/mutex.h"

namespace kvd::embed {

class WriteThread final : public base::Executor {
 public:
  explicit WriteThread(base::Executor& loop) : loop_(loop) {}
  ~WriteThread() override { Finish(); }

  // Waits until the queue is empty, because the member would never repeat a dropped task. REQUIRES: no other
  // thread uses this object any more, and the caller is not a task.
  void Finish();

  void Post(base::Task task) override;
  TimerId PostAfter(base::Nanos delay, base::Task task) override;
  bool Cancel(TimerId id) override { return loop_.Cancel(id); }
  base::Clock& clock() override { return loop_.clock(); }
  bool IsCurrent() const override { return OfThisThread() == this; }

 private:
  void Start(bool is_retry) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Run();
  // False: no task is left, and the thread has to exit.
  bool AwaitTasks(std::vector<base::Task>* tasks);

  base::Executor& loop_;
  bool polls_ = false;                  // for the thread: its last pause was short
  std::atomic<bool> has_tasks_{false};  // only a hint for polling
  base::Mutex mutex_;
  base::CondVar wake_;
  std::vector<base::Task> tasks_ ABSL_GUARDED_BY(mutex_);
  bool is_finishing_ ABSL_GUARDED_BY(mutex_) = false;
  bool has_thread_ ABSL_GUARDED_BY(mutex_) = false;  // or the loop will try again to start one
  std::thread thread_;
};

}  // namespace kvd::embed
