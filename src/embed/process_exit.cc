#include "embed/process_exit.h"

#include <unistd.h>

#include <atomic>
#include <chrono>
#include <cstdlib>

#include "client/waits.h"

namespace kvd::embed {
namespace {

std::atomic<bool> is_exiting{false};
std::atomic<bool> exit_has_begun{false};
std::atomic<int> exit_delays{0};
std::atomic<pid_t> delayed_process{0};  // a forked child has the count, but not the threads
thread_local int own_exit_delays = 0;

void AwaitExitDelays() {
  if (exit_has_begun.exchange(true) || delayed_process != getpid()) return;
  const Limit patience{After(std::chrono::seconds(30))};
  while (exit_delays > own_exit_delays && patience.Pause(std::chrono::milliseconds(1)).ok()) {
  }
}

// `exit` runs its handlers in reverse order, so none precedes the static objects of a first database that is still
// being opened. But it first destroys the thread-local objects of its caller, which is usually the main thread.
bool WatchMainThread() noexcept {
  struct Watch {
    ~Watch() { AwaitExitDelays(); }
  };
  if (gettid() != getpid()) return false;
  thread_local const Watch watch;
  return true;
}
[[maybe_unused]] const bool watches_main_thread = WatchMainThread();

}  // namespace

// The handler must not stop the members itself: `exit` may run on one of their threads, in a signal handler,
// or after a fatal error.
void WatchForExit() {
  [[maybe_unused]] static const int registered = std::atexit([] {
    AwaitExitDelays();
    is_exiting = true;
  });
}

bool IsProcessExiting() {
  return is_exiting;
}

ExitDelay::ExitDelay() {
  [[maybe_unused]] static const int registered = std::atexit(AwaitExitDelays);
  delayed_process = getpid();
  ++own_exit_delays;
  ++exit_delays;
  is_too_late_ = exit_has_begun;
}

ExitDelay::~ExitDelay() {
  --exit_delays;
  --own_exit_delays;
}

}  // namespace kvd::embed
