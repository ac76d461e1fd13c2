#include "operator/blocking_call.h"

#include <utility>

namespace kvd::sim {

BlockingCall::BlockingCall(std::function<void()> body)
    : thread_([this, run = std::move(body)] {
        AwaitTurn(true);
        run();
        finished_ = true;
        GiveTurn(false);
      }) {}

BlockingCall::~BlockingCall() {
  Cancel();
  thread_.join();
}

void BlockingCall::Resume() {
  if (finished_) return;
  GiveTurn(true);
  AwaitTurn(false);
}

void BlockingCall::Cancel() {
  cancelled_ = true;
  Resume();
}

bool BlockingCall::Yield() {
  if (cancelled_) return false;
  GiveTurn(false);
  AwaitTurn(true);
  return !cancelled_;
}

void BlockingCall::GiveTurn(bool to_body) {
  {
    const std::lock_guard lock(mutex_);
    body_runs_ = to_body;
  }
  changed_.notify_one();
}

void BlockingCall::AwaitTurn(bool of_body) {
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [&] { return body_runs_ == of_body; });
}

}  // namespace kvd::sim
