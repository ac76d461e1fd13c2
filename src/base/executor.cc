#include "base/executor.h"

#include <linux/futex.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <limits>
#include <thread>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "base/check.h"
#include "base/mutex.h"
#include "base/threads.h"

namespace kvd::base {
namespace {

struct Deadline {
  Nanos at;
  Executor::TimerId id;
};

// Orders a heap so that the earliest deadline is on top, and of equal ones the timer that was set first.
bool Later(const Deadline& a, const Deadline& b) {
  return a.at != b.at ? a.at > b.at : a.id > b.id;
}

// Lets one thread sleep until another one wakes it. A condition variable makes one more system call for each
// wake-up, because it takes the mutex again as if others waited for it.
class Sleeper {
 public:
  // Releases the mutex meanwhile. May return early. Nanos::max(): no timeout.
  void Sleep(Mutex& mutex, Nanos timeout = Nanos::max()) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex) {
    const uint32_t seen = calls_.load(std::memory_order_relaxed);
    const timespec time = {timeout / std::chrono::seconds(1), (timeout % std::chrono::seconds(1)).count()};
    mutex.Unlock();
    syscall(SYS_futex, &calls_, FUTEX_WAIT_PRIVATE, seen, timeout == Nanos::max() ? nullptr : &time);
    mutex.Lock();
  }

  // Wakes the thread when it is destroyed. Declare it before the lock: a thread that is woken while the mutex
  // is held goes to sleep again. The sleeper need not exist any more by then.
  class Call {
   public:
    Call() = default;
    Call(const Call&) = delete;
    Call& operator=(const Call&) = delete;
    ~Call() {
      if (word_ != nullptr) syscall(SYS_futex, word_, FUTEX_WAKE_PRIVATE, 1);
    }
    // REQUIRES: the mutex of Sleep is held.
    void Wake(Sleeper& sleeper) {
      sleeper.calls_.fetch_add(1, std::memory_order_relaxed);
      word_ = &sleeper.calls_;
    }

   private:
    const void* word_ = nullptr;
  };

 private:
  std::atomic<uint32_t> calls_{0};
};

}  // namespace

struct ThreadExecutor::Impl {
  Impl(std::string thread_name, int n, Clock& c) : name(std::move(thread_name)), nice(n), clock(c) {}

  void Run();
  // Runs the timers that are due. Releases the mutex while a task runs.
  void RunDueTimers() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex);
  // Blocks until a task is queued, a timer is due, or the executor stops.
  void WaitForWork() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex);
  // Removes deadlines of cancelled timers: from the top always, all of them once they outnumber the others.
  void PruneDeadlines() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex);

  static thread_local const Impl* current;  // the executor whose task the calling thread runs

  const std::string name;
  const int nice;
  Clock& clock;
  std::atomic<bool> stopping{false};  // written with the mutex held; read without it between tasks

  Mutex mutex;
  Sleeper sleeper;
  // The thread waits and must be notified when there is work.
  bool sleeping ABSL_GUARDED_BY(mutex) = false;
  // A caller of PostOrRun runs a task, so the thread must not. It then sleeps with
  // thread_waits_for_caller set, not `sleeping`.
  bool caller_runs ABSL_GUARDED_BY(mutex) = false;
  bool thread_waits_for_caller ABSL_GUARDED_BY(mutex) = false;
  CondVar caller_done;  // notified at the end of such a task if the executor is stopping
  std::vector<Task> queue ABSL_GUARDED_BY(mutex);
  TimerId next_timer ABSL_GUARDED_BY(mutex) = 1;
  absl::flat_hash_map<TimerId, Task> timers ABSL_GUARDED_BY(mutex);  // without cancelled ones
  std::vector<Deadline> deadlines ABSL_GUARDED_BY(mutex);            // a heap, with cancelled ones

  Mutex join_mutex;
  std::thread thread ABSL_GUARDED_BY(join_mutex);
};

thread_local const ThreadExecutor::Impl* ThreadExecutor::Impl::current = nullptr;
thread_local constinit Executor* Executor::of_this_thread_ = nullptr;

void ThreadExecutor::Impl::PruneDeadlines() {
  if (deadlines.size() > 64 && deadlines.size() > 2 * timers.size()) {
    std::erase_if(deadlines, [this](const Deadline& d)
                                 ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex) { return !timers.contains(d.id); });
    std::make_heap(deadlines.begin(), deadlines.end(), Later);
  }
  while (!deadlines.empty() && !timers.contains(deadlines.front().id)) {
    std::pop_heap(deadlines.begin(), deadlines.end(), Later);
    deadlines.pop_back();
  }
}

void ThreadExecutor::Impl::WaitForWork() {
  while (!stopping.load(std::memory_order_relaxed)) {
    if (caller_runs) {
      thread_waits_for_caller = true;
      sleeper.Sleep(mutex);
      continue;
    }
    if (!queue.empty()) return;
    PruneDeadlines();
    if (deadlines.empty()) {
      sleeping = true;
      sleeper.Sleep(mutex);
    } else {
      const Nanos left = deadlines.front().at - clock.Monotonic();
      if (left <= Nanos::zero()) return;
      sleeping = true;
      sleeper.Sleep(mutex, std::min<Nanos>(left, std::chrono::hours(1)));
    }
    sleeping = false;
  }
}

void ThreadExecutor::Impl::RunDueTimers() {
  if (deadlines.empty()) return;
  // The time is read once. Otherwise timers that set each other could keep queued tasks waiting forever.
  const Nanos now = clock.Monotonic();
  while (!stopping.load(std::memory_order_relaxed)) {
    PruneDeadlines();
    if (deadlines.empty() || deadlines.front().at > now) return;
    auto it = timers.find(deadlines.front().id);
    Task task = std::move(it->second);
    timers.erase(it);
    mutex.Unlock();
    task();
    task = nullptr;
    mutex.Lock();
  }
}

void ThreadExecutor::Impl::Run() {
  current = this;
  SetUpThisThread(name, nice);
  std::vector<Task> batch;
  mutex.Lock();
  for (;;) {
    WaitForWork();
    RunDueTimers();
    if (stopping.load(std::memory_order_relaxed)) break;
    batch.swap(queue);
    mutex.Unlock();
    for (Task& task : batch) {
      if (stopping.load(std::memory_order_acquire)) break;
      task();
      task = nullptr;
    }
    batch.clear();
    mutex.Lock();
  }
  mutex.Unlock();
}

ThreadExecutor::ThreadExecutor(std::string name, int nice, Clock& clock)
    : impl_(std::make_unique<Impl>(std::move(name), nice, clock)) {
  impl_->thread = StartThread([this, impl = impl_.get()] {
    of_this_thread_ = this;
    impl->Run();
  });
}

ThreadExecutor::~ThreadExecutor() {
  Stop();
}

void ThreadExecutor::Post(Task task) {
  Sleeper::Call call;
  MutexLock lock(impl_->mutex);
  if (impl_->stopping.load(std::memory_order_relaxed)) return;
  impl_->queue.push_back(std::move(task));
  if (std::exchange(impl_->sleeping, false)) call.Wake(impl_->sleeper);
}

void ThreadExecutor::PostOrRun(Task task) {
  {
    MutexLock lock(impl_->mutex);
    if (impl_->stopping.load(std::memory_order_relaxed)) return;
    if (!impl_->sleeping) {  // a thread runs a task of this executor and will look at the queue afterwards
      impl_->queue.push_back(std::move(task));
      return;
    }
    impl_->caller_runs = true;
    impl_->sleeping = false;
    impl_->thread_waits_for_caller = false;
  }
  const Impl* const outer = std::exchange(Impl::current, impl_.get());
  task();
  task = nullptr;
  Impl::current = outer;

  Sleeper::Call call;
  MutexLock lock(impl_->mutex);
  impl_->caller_runs = false;
  const bool stopping = impl_->stopping.load(std::memory_order_relaxed);
  const bool wake = stopping || impl_->thread_waits_for_caller || !impl_->queue.empty();
  if (!wake) impl_->sleeping = true;  // the thread has slept all the time
  // Notify with the mutex held: as soon as it is released, Stop can return and the executor can be destroyed.
  if (stopping) impl_->caller_done.NotifyAll();
  if (wake) call.Wake(impl_->sleeper);
}

Executor::TimerId ThreadExecutor::PostAfter(Nanos delay, Task task) {
  const Nanos now = impl_->clock.Monotonic();
  const Nanos at = delay > Nanos::max() - now ? Nanos::max() : now + std::max(delay, Nanos::zero());
  Sleeper::Call call;
  MutexLock lock(impl_->mutex);
  const TimerId id = impl_->next_timer++;
  if (impl_->stopping.load(std::memory_order_relaxed)) return id;
  impl_->timers.emplace(id, std::move(task));
  impl_->deadlines.push_back({at, id});
  std::push_heap(impl_->deadlines.begin(), impl_->deadlines.end(), Later);
  if (impl_->deadlines.front().id == id) {
    // The thread may be in a timed wait for a later deadline.
    if (impl_->caller_runs) impl_->thread_waits_for_caller = true;
    if (std::exchange(impl_->sleeping, false)) call.Wake(impl_->sleeper);
  }
  return id;
}

bool ThreadExecutor::Cancel(TimerId id) {
  Task dropped;  // destroyed after the mutex is released, because its destructor may post to this executor
  MutexLock lock(impl_->mutex);
  auto it = impl_->timers.find(id);
  if (it == impl_->timers.end()) return false;
  dropped = std::move(it->second);
  impl_->timers.erase(it);
  return true;
}

Clock& ThreadExecutor::clock() {
  return impl_->clock;
}

bool ThreadExecutor::IsCurrent() const {
  return Impl::current == impl_.get();
}

void ThreadExecutor::Stop() {
  KVD_CHECK(!IsCurrent(), "a task cannot stop its own executor");
  {
    Sleeper::Call call;
    MutexLock lock(impl_->mutex);
    impl_->stopping.store(true, std::memory_order_release);
    impl_->sleeping = false;
    call.Wake(impl_->sleeper);
  }
  {
    MutexLock lock(impl_->join_mutex);
    if (impl_->thread.joinable()) impl_->thread.join();
  }
  // Destroyed after the mutex is released, as in Cancel.
  std::vector<Task> dropped_queue;
  absl::flat_hash_map<TimerId, Task> dropped_timers;
  MutexLock lock(impl_->mutex);
  while (impl_->caller_runs) impl_->caller_done.Wait(impl_->mutex);
  dropped_queue.swap(impl_->queue);
  dropped_timers.swap(impl_->timers);
  impl_->deadlines.clear();
}

}  // namespace kvd::base
