#include "base/on_demand_executor.h"

#include "base/check.h"
#include "base/log.h"
#include "base/threads.h"

namespace kvd::base {

thread_local constinit const OnDemandExecutor* OnDemandExecutor::current_ = nullptr;

void OnDemandExecutor::Post(Task task) {
  const MutexLock lock(mutex_);
  if (is_stopped_) return;
  queue_.push_back(std::move(task));
  if (!is_busy_) Wake();
}

void OnDemandExecutor::PostOrRun(Task task) {
  const MutexLock lock(mutex_);
  if (is_stopped_) return;
  if (is_busy_ || !queue_.empty()) return queue_.push_back(std::move(task));
  Run(std::move(task));
  if (is_stopped_) return changed_.NotifyAll();
  if (!queue_.empty()) Wake();
}

void OnDemandExecutor::Wake() {
  if (std::exchange(has_thread_, true)) return changed_.NotifyOne();
  keeper_.Post([this] { Start(/*is_retry=*/false); });
}

void OnDemandExecutor::Start(bool is_retry) {
  absl::StatusOr<std::thread> started;
  {
    const MutexLock lock(mutex_);
    if (is_stopped_) return;
    // A thread with a low priority can take long to exit, so the keeper leaves that wait to its successor.
    const auto former = std::make_shared<std::thread>(std::move(thread_));
    started = TryStartThread([this, former] {
      if (former->joinable()) former->join();
      Work();
    });
    thread_ = std::move(started.ok() ? *started : *former);
  }
  if (started.ok()) return;
  if (!is_retry)
    KVD_LOG(kError, "cannot start a thread; its work waits", {"thread", name_}, {"error", started.status()});
  keeper_.PostAfter(kThreadRetry, [this] { Start(/*is_retry=*/true); });
}

void OnDemandExecutor::Work() {
  SetUpThisThread(name_, nice_);
  of_this_thread_ = this;
  const MutexLock lock(mutex_);
  while (!is_stopped_) {
    if (!is_busy_ && !queue_.empty()) {
      Task task = std::move(queue_.front());
      queue_.pop_front();
      Run(std::move(task));
    } else if (!changed_.WaitFor(mutex_, linger_) && queue_.empty()) {
      break;
    }
  }
  has_thread_ = false;
}

void OnDemandExecutor::Run(Task task) {
  is_busy_ = true;
  mutex_.Unlock();
  const OnDemandExecutor* const outer = std::exchange(current_, this);
  task();
  task = nullptr;
  current_ = outer;
  mutex_.Lock();
  is_busy_ = false;
}

Executor::TimerId OnDemandExecutor::PostAfter(Nanos delay, Task task) {
  const MutexLock lock(mutex_);
  const TimerId id = ++last_timer_;
  if (is_stopped_) return id;
  const auto fire = [this, id] {
    if (Timer timer = TakeTimer(id); timer.task) timer.task();
  };
  timers_[id] = {std::move(task), keeper_.PostAfter(delay, [this, fire] { Post(fire); })};
  return id;
}

OnDemandExecutor::Timer OnDemandExecutor::TakeTimer(TimerId id) {
  const MutexLock lock(mutex_);
  auto found = timers_.extract(id);
  return found ? std::move(found.mapped()) : Timer();
}

bool OnDemandExecutor::Cancel(TimerId id) {
  const Timer timer = TakeTimer(id);
  if (timer.task) keeper_.Cancel(timer.at_keeper);
  return timer.task != nullptr;
}

void OnDemandExecutor::Stop() {
  KVD_CHECK(!IsCurrent(), "a task cannot stop its own executor");
  // Tasks are destroyed without the mutex, because their destructors may post.
  std::deque<Task> queue;
  std::map<TimerId, Timer> timers;
  std::thread thread;
  {
    const MutexLock lock(mutex_);
    is_stopped_ = true;
    changed_.NotifyAll();
    thread.swap(thread_);
    queue.swap(queue_);
    timers.swap(timers_);
  }
  if (thread.joinable()) thread.join();
  const MutexLock lock(mutex_);
  while (is_busy_) changed_.Wait(mutex_);
}

}  // namespace kvd::base
