// Starts threads that take no signals of the program. A thread inherits its signal mask, so there is no time at which a
// new one could take a signal.
//
// Thread-safety: any thread may call the functions. A SignalsBlocked belongs to the thread that made it.
#pragma once

#include <chrono>
#include <csignal>
#include <functional>
#include <string>
#include <thread>
#include <utility>

#include "absl/status/statusor.h"

namespace kvd::base {

// Blocks signals in the calling thread while it exists, and so in the threads that a library starts meanwhile.
// Signals that a thread causes itself stay as they are: faults, SIGPIPE, SIGXFSZ, and a profiler's SIGPROF.
class SignalsBlocked {
 public:
  SignalsBlocked();
  ~SignalsBlocked();
  SignalsBlocked(const SignalsBlocked&) = delete;
  SignalsBlocked& operator=(const SignalsBlocked&) = delete;

 private:
  sigset_t before_ = {};
};

// Throws what std::thread throws.
template <typename Function>
std::thread StartThread(Function run) {
  const SignalsBlocked blocked;
  return std::thread(std::move(run));
}

inline constexpr std::chrono::milliseconds kThreadRetry{100};

// For a caller that can try again after kThreadRetry. Errors: kResourceExhausted.
absl::StatusOr<std::thread> TryStartThread(std::function<void()> run);

// Sets the name and the priority of the calling thread, as the constructor of ThreadExecutor describes them.
void SetUpThisThread(const std::string& name, int nice);

}  // namespace kvd::base
