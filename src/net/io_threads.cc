#include "net/io_threads.h"

#include <pthread.h>
#include <signal.h>

#include <algorithm>
#include <boost/asio/post.hpp>
#include <cstddef>

#include "base/check.h"
#include "base/threads.h"
#include "net/io_thread.h"

namespace kvd::net {

thread_local const IoThread* IoThread::current_ = nullptr;

struct IoThread::TaskNode final : WorkNode {
  explicit TaskNode(base::Task t) : task(std::move(t)) {}
  void Run(bool stopped) override {
    std::unique_ptr<TaskNode> self(this);
    if (!stopped) task();
  }
  base::Task task;
};

IoThread::IoThread(std::string name, size_t number)
    : name_(std::move(name)),
      number_(number),
      clock_(base::SystemClock()),
      context_(1),
      work_(context_.get_executor()),
      wheel_timer_(context_),
      exact_timer_(context_),
      read_buffer_(new char[kReadBufferBytes]) {}

IoThread::~IoThread() {
  Stop();
}

void IoThread::Start() {
  if (was_started()) return;
  const base::MutexLock lock(start_mutex_);
  if (was_started()) return;
  os_thread_ = base::StartThread([this] { Run(); });
  was_started_ = true;
  pthread_setname_np(os_thread_.native_handle(), name_.substr(0, 15).c_str());
}

void IoThread::Run() {
  // Only the main thread handles signals.
  sigset_t all;
  sigfillset(&all);
  pthread_sigmask(SIG_BLOCK, &all, nullptr);
  current_ = this;
  of_this_thread_ = this;
  context_.run();
  of_this_thread_ = nullptr;
  current_ = nullptr;
}

void IoThread::Stop() {
  KVD_CHECK(current_ != this, "an I/O thread cannot stop itself");
  {
    const base::MutexLock lock(start_mutex_);
    was_started_ = true;
  }
  context_.stop();
  if (os_thread_.joinable()) os_thread_.join();
  // Releasing the resources of one piece of work may queue another one.
  while (WorkNode* node = queue_.exchange(nullptr, std::memory_order_acquire)) {
    while (node != nullptr) {
      WorkNode* next = node->next_;
      node->Run(true);
      node = next;
    }
  }
  std::map<std::pair<base::Nanos, TimerId>, base::Task> dropped;  // destroyed without the lock
  {
    base::MutexLock lock(timers_mutex_);
    dropped.swap(timers_);
    timer_due_.clear();
  }
}

void IoThread::Push(WorkNode* node) {
  Start();
  WorkNode* head = queue_.load(std::memory_order_relaxed);
  do {
    node->next_ = head;
  } while (!queue_.compare_exchange_weak(head, node, std::memory_order_release, std::memory_order_relaxed));
  if (head == nullptr) boost::asio::post(context_, [this] { Drain(); });
}

void IoThread::Drain() {
  Batch batch(*this);
  WorkNode* newest = queue_.exchange(nullptr, std::memory_order_acquire);
  WorkNode* oldest = nullptr;
  while (newest != nullptr) {
    WorkNode* next = newest->next_;
    newest->next_ = oldest;
    oldest = newest;
    newest = next;
  }
  while (oldest != nullptr) {
    WorkNode* next = oldest->next_;
    oldest->Run(false);
    oldest = next;
  }
}

void IoThread::Post(base::Task task) {
  Push(new TaskNode(std::move(task)));
}

base::Clock& IoThread::clock() {
  return clock_;
}

void IoThread::FlushLater(std::shared_ptr<Flushable> what) {
  if (what->flush_due_) return;
  what->flush_due_ = true;
  flushes_.push_back(std::move(what));
  if (batch_depth_ == 0) Post([] {});  // posted tasks run in a batch, and its end flushes
}

void IoThread::EndBatch() {
  if (batch_depth_ == 1) {
    // Flush may run callbacks that produce more output.
    while (!flushes_.empty()) {
      flushing_.swap(flushes_);
      for (std::shared_ptr<Flushable>& what : flushing_) {
        what->flush_due_ = false;
        what->Flush();
      }
      flushing_.clear();
    }
  }
  --batch_depth_;
}

void IoThread::Arm(WheelTimer& timer, base::Nanos due) {
  wheel_.Arm(timer, Now(), due);
  ArmWheelTimer();
}

void IoThread::ArmWheelTimer() {
  base::Nanos wake = wheel_.NextWake();
  // A disarmed timer does not move the wake-up. One unnecessary wake-up costs less than adjusting it each
  // time.
  if (wake >= wheel_wake_) return;
  wheel_wake_ = wake;
  wheel_timer_.expires_after(std::max(wake - Now(), base::Nanos(0)));
  wheel_timer_.async_wait([this](const boost::system::error_code& error) {
    if (error) return;
    Batch batch(*this);
    wheel_wake_ = base::Nanos::max();
    wheel_.Advance(Now());
    ArmWheelTimer();
  });
}

base::Executor::TimerId IoThread::PostAfter(base::Nanos delay, base::Task task) {
  base::Nanos due = Now() + std::max(delay, base::Nanos(0));
  TimerId id;
  bool earlier;
  {
    base::MutexLock lock(timers_mutex_);
    id = next_timer_++;
    timers_.emplace(std::make_pair(due, id), std::move(task));
    timer_due_.emplace(id, due);
    earlier = due < exact_wake_;
  }
  if (earlier) {
    if (IsCurrent()) {
      ArmExactTimer();
    } else {
      Post([this] { ArmExactTimer(); });
    }
  }
  return id;
}

bool IoThread::Cancel(TimerId id) {
  base::Task dropped;  // destroyed after the lock is released
  base::MutexLock lock(timers_mutex_);
  auto due = timer_due_.find(id);
  if (due == timer_due_.end()) return false;
  auto timer = timers_.find({due->second, id});
  dropped = std::move(timer->second);
  timers_.erase(timer);
  timer_due_.erase(due);
  return true;
}

void IoThread::ArmExactTimer() {
  base::MutexLock lock(timers_mutex_);
  base::Nanos due = timers_.empty() ? base::Nanos::max() : timers_.begin()->first.first;
  if (due >= exact_wake_) return;
  exact_wake_ = due;
  exact_timer_.expires_after(std::max(due - Now(), base::Nanos(0)));
  exact_timer_.async_wait([this](const boost::system::error_code& error) {
    if (!error) RunExactTimers();
  });
}

void IoThread::RunExactTimers() {
  Batch batch(*this);
  const base::Nanos now = Now();
  while (base::Task task = TakeDueTimer(now)) task();
  ArmExactTimer();
}

// Returns the next task of PostAfter that is due at `now`, or null.
base::Task IoThread::TakeDueTimer(base::Nanos now) {
  base::MutexLock lock(timers_mutex_);
  const auto first = timers_.begin();
  if (first == timers_.end() || first->first.first > now) {
    exact_wake_ = base::Nanos::max();
    return nullptr;
  }
  base::Task task = std::move(first->second);
  timer_due_.erase(first->first.second);
  timers_.erase(first);
  return task;
}

struct IoThreads::Impl {
  std::vector<std::unique_ptr<IoThread>> threads;
  std::atomic<uint32_t> next{0};
};

IoThreads::IoThreads(int count, const std::string& name) : impl_(std::make_unique<Impl>()) {
  KVD_CHECK(count >= 1 && static_cast<size_t>(count) <= kMaxThreads,
            "there are 1 to kMaxThreads I/O threads");
  for (int i = 0; i < count; ++i) {
    impl_->threads.push_back(
        std::make_unique<IoThread>(name + "-" + std::to_string(i), static_cast<size_t>(i)));
  }
}

IoThreads::~IoThreads() {
  Stop();
}

int IoThreads::count() const {
  return static_cast<int>(impl_->threads.size());
}
base::Executor& IoThreads::executor(int i) {
  return *impl_->threads[static_cast<size_t>(i)];
}
IoThread& IoThreads::thread(int i) {
  return *impl_->threads[static_cast<size_t>(i)];
}

size_t IoThreads::CurrentNumber() {
  const IoThread* thread = IoThread::Current();
  return thread == nullptr ? 0 : thread->number();
}

IoThread& IoThreads::Next() {
  uint32_t turn = impl_->next.fetch_add(1, std::memory_order_relaxed);
  return *impl_->threads[turn % impl_->threads.size()];
}

void IoThreads::Stop() {
  for (auto& thread : impl_->threads) thread->Stop();
}

}  // namespace kvd::net
