#include "embed/write_thread.h"

#include <pthread.h>

#include <chrono>
#include <optional>
#include <utility>

#include "base/lent_thread.h"
#include "client/waits.h"

namespace kvd::embed {
namespace {

// A program that writes in a loop has its next write ready within this time.
constexpr std::chrono::microseconds kShortPause{100};

}  // namespace

WriteThread::WriteThread(base::Executor& loop) : loop_(loop), thread_([this] { Run(); }) {}

void WriteThread::Post(base::Task task) {
  {
    const base::MutexLock lock(mutex_);
    tasks_.push_back(std::move(task));
  }
  has_tasks_ = true;  // after the lock, so that a polling thread does not sleep on the mutex
  wake_.NotifyOne();
}

base::Executor::TimerId WriteThread::PostAfter(base::Nanos delay, base::Task task) {
  return loop_.PostAfter(delay, [this, due = std::move(task)]() mutable { Post(std::move(due)); });
}

void WriteThread::Finish() {
  {
    const base::MutexLock lock(mutex_);
    is_finishing_ = true;
  }
  wake_.NotifyOne();
  if (thread_.joinable()) thread_.join();
}

bool WriteThread::AwaitTasks(std::vector<base::Task>* tasks) {
  std::optional<Time> short_until;  // if this is a pause
  if (!has_tasks_) {
    short_until = Now() + kShortPause;
    while (polls_ && !has_tasks_ && Now() < *short_until) std::this_thread::yield();
  }
  const base::MutexLock lock(mutex_);
  while (tasks_.empty() && !is_finishing_) wake_.Wait(mutex_);
  if (short_until) polls_ = Now() < *short_until;
  has_tasks_ = false;
  tasks->swap(tasks_);
  return !tasks->empty();
}

void WriteThread::Run() {
  pthread_setname_np(pthread_self(), "kvd-write");
  of_this_thread_ = this;
  for (std::vector<base::Task> tasks; AwaitTasks(&tasks); tasks.clear()) {
    const base::LentThread lent(this);
    for (base::Task& task : tasks) task();
  }
}

}  // namespace kvd::embed
