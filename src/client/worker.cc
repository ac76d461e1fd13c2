#include "client/worker.h"

#include <pthread.h>

#include <utility>

#include "base/threads.h"

namespace kvd::embed {

void Worker::Run(std::function<void()> task) {
  std::unique_lock lock(mutex_);
  if (closed_ && !running_) {
    lock.unlock();
    return task();
  }
  if (!running_) thread_ = base::StartThread([self = shared_from_this()] { self->Work(); });
  running_ = true;
  tasks_.push_back(std::move(task));
  wake_.notify_one();
}

void Worker::Work() {
  pthread_setname_np(pthread_self(), name_);
  std::unique_lock lock(mutex_);
  for (;;) {
    wake_.wait(lock, [this] { return closed_ || !tasks_.empty(); });
    if (tasks_.empty()) break;
    std::function<void()> task = std::move(tasks_.front());
    tasks_.pop_front();
    lock.unlock();
    task();
    task = nullptr;
    lock.lock();
  }
  running_ = false;
}

void Worker::Close() {
  std::thread thread;
  {
    const std::lock_guard lock(mutex_);
    closed_ = true;
    thread.swap(thread_);
    wake_.notify_one();
  }
  if (!thread.joinable()) return;
  if (thread.get_id() == std::this_thread::get_id()) {
    thread.detach();
  } else {
    thread.join();
  }
}

}  // namespace kvd::embed
