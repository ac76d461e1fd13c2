// Ends what a client waits for: at its deadline, by its stop token, or when the client stops.
//
// Thread-safety: thread-safe. Ownership: borrows the executor, which must have stopped before Waits is
// destroyed.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "base/executor.h"
#include "kvd/status.h"

namespace kvd::embed {

using Time = std::chrono::steady_clock::time_point;

inline Time Now() {
  return std::chrono::steady_clock::now();
}
// Does not overflow.
Time After(std::chrono::milliseconds time, Time from = Now());

// CallOptions with a fixed end, which the steps of a call share.
struct Limit {
  static Limit Of(const CallOptions& options) { return {After(options.timeout), options.stop}; }
  // Why a step must not begin any more; OK if it may.
  Status Check() const;
  // Sleeps, and then returns Check().
  Status Pause(std::chrono::nanoseconds time) const;
  // The options of a step that begins now.
  CallOptions Rest() const;

  Time deadline = Time::max();
  std::stop_token stop = {};
  bool one_round = false;  // a call tries each member once, because its caller repeats it
  // For a large request or response: the deadline does not end an attempt that a remote member has got. gRPC does not
  // show the progress within a message. Its keepalive ends the attempt if the connection falls silent.
  bool is_transfer = false;
};

class Wait;

class Waits {
 public:
  // Gets kDeadlineExceeded, kCancelled, or the status of Close.
  using Abort = absl::AnyInvocable<void(const Status& why)>;

  explicit Waits(base::Executor& executor) : executor_(executor) {}

  // `abort` runs on the executor, unless Wait::End comes first. It is destroyed in either case.
  std::shared_ptr<Wait> Begin(const Limit& limit, Abort abort);
  // Aborts all waits, also later ones. To be called on the executor.
  void Close(const Status& why);

 private:
  friend class Wait;
  using Place = std::pair<Time, uint64_t>;

  void SetTimer(Time at);
  void Expire(Time timer);

  base::Executor& executor_;
  std::mutex mutex_;
  std::map<Place, std::shared_ptr<Wait>> open_;
  uint64_t count_ = 0;
  // A timer is left running when its wait ends, so that most calls need not wake the executor.
  Time timer_ = Time::max();
  base::Executor::TimerId timer_id_ = 0;
  Status closed_;
};

class Wait {
 public:
  Wait(Waits& waits, Waits::Abort abort) : waits_(waits), abort_(std::move(abort)) {}
  // False if the wait has been aborted or ended before.
  bool End() { return Take() != nullptr; }

 private:
  friend class Waits;

  Waits::Abort Take();
  void Abort(const Status& why);

  Waits& waits_;
  // Guarded by the mutex of `waits_`.
  Waits::Abort abort_;
  Waits::Place place_;
  std::optional<std::stop_callback<std::function<void()>>> on_stop_;
};

}  // namespace kvd::embed
