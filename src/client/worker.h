// A thread for tasks that may block: the callbacks of the program, files, connecting. Unlike an executor it
// starts with its first task, drops no task, and can be closed by one of its tasks.
//
// Thread-safety: thread-safe. Ownership: shared; the thread holds the worker until Close.
#pragma once

#include <condition_variable>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <thread>

#include "kvd/future.h"

namespace kvd::embed {

class Worker final : public detail::Dispatcher, public std::enable_shared_from_this<Worker> {
 public:
  // `name` is a string literal.
  explicit Worker(const char* name) : name_(name) {}

  // Runs the tasks in their order. Once the thread has ended, the caller runs them.
  void Run(std::function<void()> task) override;
  // Waits for all tasks, unless one of them calls it.
  void Close();

 private:
  void Work();

  const char* const name_;
  std::mutex mutex_;
  std::condition_variable wake_;
  std::deque<std::function<void()>> tasks_;
  bool closed_ = false;
  bool running_ = false;
  std::thread thread_;
};

}  // namespace kvd::embed
