// One I/O thread: an event loop, a queue of work from other threads, and timers. Code outside src/net uses it
// as a base::Executor (net/io_threads.h); this header is for code that owns sockets.
//
// A wake-up of the thread may handle many events of a connection. Their output is collected and written with
// one system call at the end (FlushLater, Batch).
//
// Thread-safety: Push and the functions of Executor may be called from any thread, the others only on the I/O
// thread itself.
#pragma once

#include <atomic>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "base/executor.h"
#include "base/mutex.h"
#include "net/timer_wheel.h"

namespace kvd::net {

// Work for the I/O thread that can be queued without an allocation, because it contains its own queue link.
class WorkNode {
 public:
  // Called on the I/O thread. If `stopped`, the thread is shutting down, and Run must only release resources.
  virtual void Run(bool stopped) = 0;
  virtual ~WorkNode() = default;

 private:
  friend class IoThread;
  WorkNode* next_ = nullptr;
};

// An object that collects output while events are handled, and sends it in Flush.
class Flushable {
 public:
  virtual void Flush() = 0;
  virtual ~Flushable() = default;

 private:
  friend class IoThread;
  bool flush_due_ = false;
};

class IoThread final : public base::Executor {
 public:
  // `number`: among the threads of an IoThreads.
  IoThread(std::string name, size_t number);
  ~IoThread() override;

  // The event loop for this thread's sockets. Their completion handlers must begin with an IoThread::Batch.
  boost::asio::io_context& context() {
    Start();
    return context_;
  }
  // For a caller that calls Start before it gives the loop any work.
  boost::asio::io_context& idle_context() { return context_; }

  // Runs `node` once on this thread. Work runs in the order in which Push and Post were called. The node must
  // exist until it has run.
  void Push(WorkNode* node);

  void Post(base::Task task) override;
  TimerId PostAfter(base::Nanos delay, base::Task task) override;
  bool Cancel(TimerId id) override;
  base::Clock& clock() override;
  bool IsCurrent() const override { return current_ == this; }
  // The I/O thread that calls this; null on other threads.
  static const IoThread* Current() { return current_; }
  // See IoThreads::CurrentNumber.
  size_t number() const { return number_; }

  // Starts a timer that fires on this thread at `due` on the monotonic clock, or up to TimerWheel::kTick
  // later.
  void Arm(WheelTimer& timer, base::Nanos due);
  base::Nanos Now() const { return clock_.Monotonic(); }

  // Calls what->Flush() when the current batch ends.
  void FlushLater(std::shared_ptr<Flushable> what);

  // Exists while the events of one wake-up are handled. The end of the outermost batch flushes the output.
  class Batch {
   public:
    explicit Batch(IoThread& thread) : thread_(thread) { ++thread_.batch_depth_; }
    ~Batch() { thread_.EndBatch(); }
    Batch(const Batch&) = delete;
    Batch& operator=(const Batch&) = delete;

   private:
    IoThread& thread_;
  };

  // A buffer for reading from sockets. All connections of the thread share it, so its content is valid only
  // until the next read.
  char* read_buffer() { return read_buffer_.get(); }
  static constexpr size_t kReadBufferBytes = size_t{64} * 1024;

  // The first task and context() call it. Any thread; does nothing the second time, and after Stop.
  void Start();
  bool was_started() const { return was_started_.load(std::memory_order_acquire); }
  void Stop();

 private:
  struct TaskNode;
  void Run();
  void Drain();
  void EndBatch();
  void ArmExactTimer();
  void RunExactTimers();
  base::Task TakeDueTimer(base::Nanos now);
  void ArmWheelTimer();

  static thread_local const IoThread* current_;

  const std::string name_;
  const size_t number_;
  base::Clock& clock_;
  boost::asio::io_context context_;
  boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work_;
  base::Mutex start_mutex_;
  std::atomic<bool> was_started_{false};  // or stopped; written with the mutex held
  std::thread os_thread_;

  std::atomic<WorkNode*> queue_{nullptr};  // newest first

  int batch_depth_ = 0;
  std::vector<std::shared_ptr<Flushable>> flushes_, flushing_;

  TimerWheel wheel_;
  boost::asio::steady_timer wheel_timer_;
  base::Nanos wheel_wake_ = base::Nanos::max();

  // The timers of PostAfter.
  base::Mutex timers_mutex_;
  std::map<std::pair<base::Nanos, TimerId>, base::Task> timers_ ABSL_GUARDED_BY(timers_mutex_);
  absl::flat_hash_map<TimerId, base::Nanos> timer_due_ ABSL_GUARDED_BY(timers_mutex_);
  TimerId next_timer_ ABSL_GUARDED_BY(timers_mutex_) = 1;
  base::Nanos exact_wake_ ABSL_GUARDED_BY(timers_mutex_) = base::Nanos::max();  // when exact_timer_ fires
  boost::asio::steady_timer exact_timer_;

  std::unique_ptr<char[]> read_buffer_;
};

}  // namespace kvd::net
