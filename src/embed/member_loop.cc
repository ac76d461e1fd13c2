#include "embed/member_loop.h"

#include <future>
#include <utility>

namespace kvd::embed {

void MemberLoop::Await() {
  std::promise<void> reached;
  const std::future<void> done = reached.get_future();
  // A loop that has stopped destroys the promise, which also ends the wait.
  loop_.Post([mark = std::move(reached)]() mutable { mark.set_value(); });
  done.wait();
}

void MemberLoop::Stop() {
  std::map<TimerId, Timer> dropped;
  {
    const std::lock_guard lock(mutex_);
    stopped_ = true;
    dropped.swap(timers_);
  }
  Await();
}

void MemberLoop::Post(base::Task task) {
  if (stopped_) return;
  loop_.Post([this, run = std::move(task)]() mutable {
    if (!stopped_) run();
  });
}

base::Executor::TimerId MemberLoop::PostAfter(base::Nanos delay, base::Task task) {
  const std::lock_guard lock(mutex_);
  const TimerId id = ++last_id_;
  if (stopped_) return id;
  timers_[id] = {std::move(task), loop_.PostAfter(delay, [this, id] {
                   if (Timer due = Take(id); due.task != nullptr) due.task();
                 })};
  return id;
}

bool MemberLoop::Cancel(TimerId id) {
  const Timer timer = Take(id);
  if (timer.task == nullptr) return false;
  loop_.Cancel(timer.on_loop);
  return true;
}

MemberLoop::Timer MemberLoop::Take(TimerId id) {
  const std::lock_guard lock(mutex_);
  auto timer = timers_.extract(id);
  return timer.empty() ? Timer() : std::move(timer.mapped());
}

}  // namespace kvd::embed
