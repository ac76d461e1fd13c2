// The client's loop as one run of a member uses it. The member's handlers have tasks and timers there, which must not
// outlive the member. The loop goes on if the member is opened again.
//
// Thread-safety: as base::Executor. Ownership: borrows the loop; must exist until the loop has stopped.
#pragma once

#include <atomic>
#include <map>
#include <mutex>

#include "base/executor.h"

namespace kvd::embed {

class MemberLoop final : public base::Executor {
 public:
  explicit MemberLoop(base::Executor& loop) : loop_(loop) {}

  // Waits for the tasks that were posted so far. Not for the loop.
  void Await();
  // As ThreadExecutor::Stop, for the tasks of this object only. Not for the loop.
  void Stop();

  void Post(base::Task task) override;
  TimerId PostAfter(base::Nanos delay, base::Task task) override;
  bool Cancel(TimerId id) override;
  base::Clock& clock() override { return loop_.clock(); }
  bool IsCurrent() const override { return loop_.IsCurrent(); }

 private:
  struct Timer {
    base::Task task;
    TimerId on_loop = 0;
  };

  // Its task is null if it has run, or was cancelled.
  Timer Take(TimerId id);

  base::Executor& loop_;
  std::atomic<bool> stopped_{false};
  std::mutex mutex_;
  std::map<TimerId, Timer> timers_;
  TimerId last_id_ = 0;
};

}  // namespace kvd::embed
