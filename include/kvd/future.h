// The result of a call that does not block. A call that waits has no thread of its own.
//
//   client.async().Put("k", "v").Then([](kvd::Result<int64_t> revision) { ... });
//   auto pending = client.async().Get("k");
//   auto found = pending.Get();
//
// Threads: one thread at a time uses a Future. Callbacks run one after the other on one thread of their
// client. They may make blocking calls, which delays the other callbacks. They must not throw.
// A callback runs with the signal mask that the calling thread had when it got the Future.
// Ownership: a Future may outlive its client. Destroying it does not cancel the call: CallOptions::stop does.
#pragma once

#include <chrono>
#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>

#include "kvd/status.h"

namespace kvd {
namespace detail {

class KVD_API Dispatcher {
 public:
  virtual ~Dispatcher() = default;
  virtual void Run(std::function<void()> task) = 0;
};

// What a Future shares with its call.
template <typename R>
struct FutureState {
  explicit FutureState(std::shared_ptr<Dispatcher> runner) : dispatcher(std::move(runner)) {}
  // REQUIRES: `result` and `callback` are set.
  static void Dispatch(const std::shared_ptr<FutureState>& state) {
    state->dispatcher->Run([state] { std::exchange(state->callback, nullptr)(*std::move(state->result)); });
  }

  const std::shared_ptr<Dispatcher> dispatcher;
  std::mutex mutex;
  std::condition_variable ready;
  std::optional<R> result;
  std::function<void(R)> callback;
};

}  // namespace detail

// R is Status or a Result. Either Get or Then takes it, once; the Future must not be used afterwards.
template <typename R>
class [[nodiscard]] Future {
 public:
  explicit Future(std::shared_ptr<detail::FutureState<R>> state) : state_(std::move(state)) {}
  Future(Future&&) noexcept = default;
  Future& operator=(Future&&) noexcept = default;

  // Whether the result is there, after at most `time`. The call goes on in either case.
  bool Wait(std::chrono::milliseconds time) const {
    constexpr std::chrono::milliseconds kLongest = std::chrono::hours(24 * 365 * 100);
    std::unique_lock lock(state_->mutex);
    return state_->ready.wait_for(lock, time < kLongest ? time : kLongest,
                                  [this] { return state_->result.has_value(); });
  }
  // Waits for the result.
  R Get() {
    const auto state = std::move(state_);
    std::unique_lock lock(state->mutex);
    while (!state->result.has_value()) state->ready.wait(lock);
    return *std::move(state->result);
  }
  // Calls `callback` exactly once, also if the client is destroyed first. If the client is gone already, the
  // callback runs before Then returns.
  void Then(std::function<void(R)> callback) {
    const auto state = std::move(state_);
    {
      const std::lock_guard lock(state->mutex);
      state->callback = std::move(callback);
      if (!state->result.has_value()) return;
    }
    detail::FutureState<R>::Dispatch(state);
  }

 private:
  std::shared_ptr<detail::FutureState<R>> state_;
};

// A sequence of results that the library collects in the background. Thread-safe.
template <typename T>
class KVD_API Feed {
 public:
  virtual ~Feed() = default;
  // The next item. If the timeout or the stop token of `options` ends the wait, no item is lost and the feed
  // goes on. After any other error the feed has ended: kCancelled after Cancel; kAborted when its client has
  // stopped.
  Result<T> Next(const CallOptions& options = {.timeout = kForever}) { return NextAsync(options).Get(); }
  virtual Future<Result<T>> NextAsync(const CallOptions& options = {.timeout = kForever}) = 0;
  // Ends the feed, and the waits for it.
  virtual void Cancel() = 0;
};

}  // namespace kvd
