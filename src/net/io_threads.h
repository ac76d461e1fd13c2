// The threads that serve network connections. Each connection belongs to one of them. Each thread is also a
// base::Executor.
//
// Posting a task to an I/O thread takes no lock, and wakes the thread only if its queue was empty. Completing
// hundreds of calls in a row therefore costs one wake-up per thread, and one write per connection.
//
// Thread-safety: thread-safe, except Stop.
// Ownership: all objects with sockets on these threads must be destroyed before IoThreads.
#pragma once

#include <memory>
#include <string>

#include "base/executor.h"

namespace kvd::net {

class IoThread;  // net/io_thread.h, for code that owns sockets

class IoThreads {
 public:
  static constexpr size_t kMaxThreads = 16;

  // `count` (1 to kMaxThreads) threads named "<name>-<number>". Each starts with its first task or socket.
  explicit IoThreads(int count, const std::string& name = "io");
  ~IoThreads();  // Stop()s
  IoThreads(const IoThreads&) = delete;
  IoThreads& operator=(const IoThreads&) = delete;

  int count() const;
  // Valid until IoThreads is destroyed. 0 <= i < count().
  base::Executor& executor(int i);
  IoThread& thread(int i);
  // The number `i` of the I/O thread that calls this; 0 on any other thread, as in a simulation.
  static size_t CurrentNumber();
  // Returns the threads in turn, to distribute connections over them.
  IoThread& Next();

  // Waits for the running tasks, drops the queued ones, and joins the threads. Further calls do nothing. Must
  // not be called on an I/O thread.
  void Stop();

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace kvd::net
