#include "embed/process_exit.h"

#include <openssl/crypto.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <cstdlib>
#include <future>
#include <map>
#include <memory>
#include <mutex>
#include <utility>

#include "base/threads.h"
#include "client/waits.h"
#include "storage/engine/rocks_engine.h"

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

struct Halts {
  std::mutex mutex;
  std::map<const HaltAtExit*, std::function<void()>> all;
};
std::atomic<pid_t> halted_process{0};  // a forked child has the list, but not the threads

Halts& AllHalts() {
  static auto* const halts = new Halts;
  return *halts;
}

// A thread that is to be joined may be the one that runs `exit`.
void RunHalts() {
  if (halted_process != getpid()) return;
  if (const std::lock_guard lock(AllHalts().mutex); AllHalts().all.empty()) return;
  const auto done = std::make_shared<std::promise<void>>();
  const std::future<void> halted = done->get_future();
  absl::StatusOr<std::thread> thread = base::TryStartThread([done] {
    const std::lock_guard lock(AllHalts().mutex);
    for (const auto& [owner, halt] : AllHalts().all) halt();
    done->set_value();
  });
  if (!thread.ok()) return;
  halted.wait_for(std::chrono::seconds(2)) == std::future_status::ready ? thread->join() : thread->detach();
}

// It is called when libkvd is loaded: after the libraries that it uses, and before its users.
int RegisterHalts() noexcept {
  storage::MakeRocksEnvironment();
  // OpenSSL's own handler would date from its first use, and free its state while members and calls still run.
  OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr);
  return std::atexit(RunHalts);
}
[[maybe_unused]] const int runs_halts = RegisterHalts();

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

HaltAtExit::HaltAtExit(std::function<void()> halt) {
  halted_process = getpid();
  const std::lock_guard lock(AllHalts().mutex);
  AllHalts().all.emplace(this, std::move(halt));
}

HaltAtExit::~HaltAtExit() {
  const std::lock_guard lock(AllHalts().mutex);
  AllHalts().all.erase(this);
}

}  // namespace kvd::embed
