// A kvd_call of kvd/c.h: a Future of any type, and its result in the form for C.
//
// Threads: one thread at a time uses a kvd_call. It shares a CEnding with the thread that ends the call.
#pragma once

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <stop_token>
#include <utility>
#include <variant>
#include <vector>

#include "client/call_executor.h"
#include "client/program_signals.h"
#include "embed/c/c_response.h"
#include "kvd/c.h"
#include "kvd/kvd.h"

namespace kvd::embed {

// Sets the text of kvd_error(), and returns the code.
int ReportToC(const Status& status);

inline std::chrono::milliseconds TimeoutFromC(int64_t ms) {
  static_assert(KVD_FOREVER == kForever.count());
  return std::chrono::milliseconds(std::max<int64_t>(ms, 0));
}

// How a call has ended. Finish is called once. The public fields may be used after Wait has returned true.
class CEnding {
 public:
  ~CEnding();
  void Finish(Status result);
  template <typename T>
  void Finish(Result<T> result) {
    if (!result.ok()) return Finish(result.status());
    Store(*std::move(result));
    Finish(Status());
  }
  bool Wait(std::chrono::milliseconds time);
  // Runs `listener` after Finish, on its thread; at once if the call has ended.
  void Notify(std::function<void()> listener);

  kvd_failure failure = {};
  CResponse response;
  std::variant<std::monostate, std::unique_ptr<Member>, std::unique_ptr<Watcher>, std::unique_ptr<Mirror>,
               std::unique_ptr<Session>, std::unique_ptr<Claim>, std::unique_ptr<Observer>>
      object;
  bool resumes_lease = false;  // a session that the program has not taken must not revoke it

 private:
  template <typename T>
  void Store(T value) {
    response.Own(std::move(value));
  }
  template <typename T>
  void Store(std::unique_ptr<T> made) {
    object = std::move(made);
  }

  Status status_;  // has the text of `failure`
  std::mutex mutex_;
  std::condition_variable changed_;
  bool has_ended_ = false;
  std::vector<std::function<void()>> listeners_;
};

// Where the result of a call comes from. It gives the result away once.
class CSource {
 public:
  virtual ~CSource() = default;
  // Finishes `ending` on this thread, if the result is there within `time`. Returns whether it has.
  virtual bool Fetch(std::chrono::milliseconds time, CEnding& ending) = 0;
  // Has `ending` finished without a thread that waits.
  virtual void Forward(const std::shared_ptr<CEnding>& ending) = 0;
};

template <typename R>
class CFutureSource final : public CSource {
 public:
  explicit CFutureSource(Future<R> future) : future_(std::move(future)) {}
  bool Fetch(std::chrono::milliseconds time, CEnding& ending) override {
    if (!future_.Wait(time)) return false;
    ending.Finish(future_.Get());
    return true;
  }
  void Forward(const std::shared_ptr<CEnding>& ending) override {
    future_.Then([ending](R result) { ending->Finish(std::move(result)); });
  }

 private:
  Future<R> future_;
};

}  // namespace kvd::embed

struct kvd_call {
  std::stop_source stop;
  std::shared_ptr<kvd::embed::CEnding> ending = std::make_shared<kvd::embed::CEnding>();
  std::unique_ptr<kvd::embed::CSource>
      source;  // null: `ending` is finished, or another thread will finish it
  std::shared_ptr<kvd::embed::AwaitableCall> awaitable;  // may be null
};

namespace kvd::embed {

// `start` takes CallOptions and returns a Future.
template <typename Start>
kvd_call* BeginCall(int64_t timeout_ms, Start start) {
  const NoProgramCallbacks no_callbacks;  // kvd_call_notify takes the signal mask of its own caller
  auto* call = new kvd_call;
  const BegunCall begun(&call->awaitable);
  call->source.reset(new CFutureSource(start(CallOptions{TimeoutFromC(timeout_ms), call->stop.get_token()})));
  return call;
}

// `result` is a Status or a Result.
template <typename R>
kvd_call* EndedCall(R result) {
  auto* call = new kvd_call;
  call->ending->Finish(std::move(result));
  return call;
}

}  // namespace kvd::embed
