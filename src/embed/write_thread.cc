#include "embed/write_thread.h"

#include <pthread.h>

#include <chrono>
#include <optional>
#include <utility>

#include "base/lent_thread.h"
#include "base/log.h"
#include "base/threads.h"
#include "client/waits.h"

namespace kvd::embed {
namespace {

// A program that writes in a loop has its next write ready within this time.
constexpr std::chrono::microseconds kShortPause{100};
constexpr std::chrono::seconds kWriterLinger{1};

}  // namespace

void WriteThread::Start(bool is_retry) {
  if (is_finishing_) return;
  if (thread_.joinable()) thread_.join();
  absl::StatusOr<std::thread> started = base::TryStartThread([this] {
    pthread_setname_np(pthread_self(), "kvd-write");
    Run();
  });
  if (started.ok()) {
    thread_ = *std::move(started);
    return;
  }
  if (!is_retry) KVD_LOG(kError, "cannot start a thread; writes wait", {"error", started.status()});
  loop_.PostAfter(base::kThreadRetry, [this] {
    const base::MutexLock lock(mutex_);
    Start(/*is_retry=*/true);
  });
}

void WriteThread::Post(base::Task task) {
  {
    const base::MutexLock lock(mutex_);
    tasks_.push_back(std::move(task));
    if (!std::exchange(has_thread_, true)) Start(/*is_retry=*/false);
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
  Run();  // tasks for which no thread could be started
}

bool WriteThread::AwaitTasks(std::vector<base::Task>* tasks) {
  std::optional<Time> short_until;  // if this is a pause
  if (!has_tasks_) {
    short_until = Now() + kShortPause;
    while (polls_ && !has_tasks_ && Now() < *short_until) std::this_thread::yield();
  }
  const base::MutexLock lock(mutex_);
  while (tasks_.empty() && !is_finishing_ && wake_.WaitFor(mutex_, kWriterLinger)) {
  }
  if (short_until) polls_ = Now() < *short_until;
  has_tasks_ = false;
  tasks->swap(tasks_);
  has_thread_ = !tasks->empty();
  return has_thread_;
}

void WriteThread::Run() {
  Executor* const outer = std::exchange(of_this_thread_, this);
  for (std::vector<base::Task> tasks; AwaitTasks(&tasks); tasks.clear()) {
    const base::LentThread lent(this);
    for (base::Task& task : tasks) task();
  }
  of_this_thread_ = outer;
}

}  // namespace kvd::embed
