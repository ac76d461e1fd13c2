// The frame of all that a client does in several steps, or for a long time: watches, renewals, locks,
// snapshots.
//
// Threads: for the client's loop, except where a function says otherwise.
#pragma once

#include <chrono>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <utility>

#include "client/connection.h"

namespace kvd::embed {

// One request and one timer of a state machine. Neither calls back after Clear or the destructor.
class Steps {
 public:
  // After this time a request is given up, and the next one goes to another member.
  static constexpr std::chrono::seconds kPatience{5};

  explicit Steps(Connection& connection) : connection_(connection) {}
  ~Steps() { Clear(); }
  Steps(const Steps&) = delete;
  Steps& operator=(const Steps&) = delete;

  // `done` gets a Result<Response>. It may destroy this object. `is_transfer`: see Limit.
  template <typename Response, typename Done>
  void Ask(Method method, std::string message, Done done, std::chrono::milliseconds timeout = kPatience,
           bool is_transfer = false) {
    const std::stop_token stop = Renew();
    connection_.Step<Response>(method, std::move(message),
                               {embed::After(timeout), stop, /*one_round=*/true, is_transfer},
                               [stop, next = std::move(done)](Result<Response> response) {
                                 if (!stop.stop_requested()) next(std::move(response));
                               });
  }
  // Replaces the timer.
  void After(std::chrono::nanoseconds delay, base::Task task);
  void Clear();

 private:
  std::stop_token Renew();

  Connection& connection_;
  std::stop_source stop_{std::nostopstate};
  base::Executor::TimerId timer_ = 0;
};

// Calls a copy of `event`, which may therefore destroy the object that holds it.
template <typename Event, typename... Arguments>
void Report(const Event& event, Arguments&&... arguments) {
  Event{event}(std::forward<Arguments>(arguments)...);
}

// It keeps itself alive from Launch until it has ended, which it does at the latest when its client stops.
class Activity : public std::enable_shared_from_this<Activity> {
 public:
  virtual ~Activity() = default;
  // Any thread. Runs Begin. `limit` ends the activity, unless it has settled before.
  void Launch(Limit limit);
  // Any thread. Runs `task` on the loop, unless the activity has ended.
  void Post(base::Task task);
  // Any thread.
  void PostEnd(Status why);
  const std::shared_ptr<Connection>& connection() const { return connection_; }

 protected:
  explicit Activity(std::shared_ptr<Connection> shared) : connection_(std::move(shared)) {}

  virtual void Begin() = 0;
  // Once, also if Begin has not run. It has to destroy all streams and steps.
  virtual void OnEnd(const Status& why) = 0;

  // The start has succeeded. From now on the activity has no limit, and ends with kAborted when its client
  // stops.
  void Settle();
  void End(const Status& why);
  bool has_ended() const { return has_ended_; }
  template <typename Derived>
  std::shared_ptr<Derived> Self() {
    return std::static_pointer_cast<Derived>(shared_from_this());
  }

  const std::shared_ptr<Connection> connection_;

 private:
  std::shared_ptr<Wait> wait_;
  bool has_ended_ = false;
};

// The promise of a start. It is let go when it is kept, because its result holds the activity.
template <typename R>
class StartPromise {
 public:
  explicit StartPromise(Connection& connection) : promise_(connection.Begin<R>()) {}
  // Before Launch.
  Future<R> future() const { return promise_->future(); }
  void OnLeftover(void (*untaken)(R& result)) { promise_->OnLeftover(untaken); }
  bool is_open() const { return promise_.has_value(); }
  void Set(R result) {
    if (const auto open = std::exchange(promise_, std::nullopt)) open->Set(std::move(result));
  }

 private:
  std::optional<Promise<R>> promise_;
};

// Makes and launches an activity that has `future()`.
template <typename Derived, typename... Arguments>
auto LaunchNew(const CallOptions& options, Arguments&&... arguments) {
  const auto activity = std::make_shared<Derived>(std::forward<Arguments>(arguments)...);
  auto future = activity->future();
  activity->Launch(Limit::Of(options));
  return future;
}

}  // namespace kvd::embed
