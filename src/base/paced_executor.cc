#include "base/paced_executor.h"

#include <algorithm>
#include <utility>
#include <vector>

namespace kvd::base {

void PacedExecutor::Beat() {
  const Nanos now = clock().Monotonic();
  std::vector<std::pair<Nanos, TimerId>> due;
  {
    const MutexLock lock(mutex_);
    has_beat_ = true;
    for (const auto& [id, timer] : waiting_) {
      if (timer.due <= now && !timer.is_exact) due.emplace_back(timer.due, id);
    }
  }
  std::ranges::sort(due);
  for (const auto& timer : due)
    IsCurrent() ? Fire(timer.second) : target_.PostOrRun([this, id = timer.second] { Fire(id); });
}

void PacedExecutor::Stop() {
  std::map<TimerId, Timer> dropped;  // without the mutex, because their destructors may post
  const MutexLock lock(mutex_);
  has_beat_ = false;
  dropped.swap(waiting_);
}

void PacedExecutor::Post(Task task) {
  NoteTask();
  target_.Post(std::move(task));
}

void PacedExecutor::PostOrRun(Task task) {
  NoteTask();
  target_.PostOrRun(std::move(task));
}

void PacedExecutor::NoteTask() {
  if (exact_left_.load(std::memory_order_relaxed) == options_.exact_after_task) return;
  const MutexLock lock(mutex_);
  exact_left_ = options_.exact_after_task;
  for (auto& [id, timer] : waiting_) {
    if (std::exchange(timer.is_exact, true)) continue;
    target_.PostAfter(std::max(timer.due - clock().Monotonic(), Nanos(0)), [this, own = id] { Fire(own); });
  }
}

Executor::TimerId PacedExecutor::PostAfter(Nanos delay, Task task) {
  if (delay >= options_.exact_below) {
    const MutexLock lock(mutex_);
    if (exact_left_ > 0) {
      --exact_left_;
    } else if (has_beat_) {
      const Nanos now = clock().Monotonic();
      waiting_[next_id_] = {now + std::min(delay, Nanos::max() - now), std::move(task)};
      return next_id_++;
    }
  }
  return target_.PostAfter(delay, std::move(task));
}

bool PacedExecutor::Cancel(TimerId id) {
  return id < kFirstId ? target_.Cancel(id) : Take(id) != nullptr;
}

Task PacedExecutor::Take(TimerId id) {
  const MutexLock lock(mutex_);
  auto found = waiting_.extract(id);
  return found ? std::move(found.mapped().task) : nullptr;
}

void PacedExecutor::Fire(TimerId id) {
  if (Task task = Take(id)) task();
}

}  // namespace kvd::base
