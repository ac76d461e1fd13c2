// The library's end of a kvd::Future.
//
// Thread-safety: thread-safe. Ownership: copies share the result. If the last copy is destroyed without one,
// as with the tasks of a client that stops, the future gets kUnavailable.
#pragma once

#include <memory>
#include <mutex>
#include <utility>

#include "client/program_signals.h"
#include "kvd/future.h"
#include "kvd/status.h"

namespace kvd::embed {

inline constexpr char kClientStopped[] = "the client has stopped";

template <typename R>
class Promise {
 public:
  // The callback of the future runs with the signal mask of the calling thread.
  explicit Promise(std::shared_ptr<detail::Dispatcher> callbacks)
      : owner_(std::make_shared<Owner>(WithCallersSignals(std::move(callbacks)))) {}

  // At most once.
  Future<R> future() const { return Future<R>(owner_->state); }
  // Only the first call counts. The caller holds no lock that a callback could need.
  void Set(R result) const { owner_->Set(std::move(result)); }
  // `untaken` gets what is left of the result when its future and this promise are gone. Get and Then move from it.
  void OnLeftover(void (*untaken)(R& result)) { owner_->state->untaken = untaken; }
  // The program has dropped the future, and has left no callback.
  bool IsUnwanted() const {
    const std::lock_guard lock(owner_->state->mutex);
    return owner_->state.use_count() == 1 && !owner_->state->callback;
  }

 private:
  struct State : detail::FutureState<R> {
    using detail::FutureState<R>::FutureState;
    ~State() {
      if (untaken != nullptr && this->result.has_value()) untaken(*this->result);
    }

    void (*untaken)(R&) = nullptr;
  };

  struct Owner {
    explicit Owner(std::shared_ptr<detail::Dispatcher> callbacks)
        : state(std::make_shared<State>(std::move(callbacks))) {}
    ~Owner() {
      if (!is_set) Set(Status(Code::kUnavailable, kClientStopped));
    }
    void Set(R result) {
      bool has_callback = false;
      {
        const std::lock_guard lock(state->mutex);
        if (std::exchange(is_set, true)) return;
        state->result.emplace(std::move(result));
        has_callback = state->callback != nullptr;
      }
      state->ready.notify_all();
      if (has_callback) State::Dispatch(state);
    }

    const std::shared_ptr<State> state;
    bool is_set = false;  // guarded by the state's mutex
  };

  std::shared_ptr<Owner> owner_;
};

}  // namespace kvd::embed
