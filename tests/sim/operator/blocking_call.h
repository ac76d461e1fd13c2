// Runs code that blocks, such as the start of a member, inside a simulation. The code has a thread of its own
// for its stack, but either that thread or the simulation runs, never both. So the seed still determines the
// run.
//
// Thread-safety: Yield is for the body, the rest for the simulation.
#pragma once

#include <condition_variable>
#include <functional>
#include <mutex>
#include <thread>

namespace kvd::sim {

class BlockingCall {
 public:
  // The body begins with the first Resume.
  explicit BlockingCall(std::function<void()> body);
  ~BlockingCall();
  BlockingCall(const BlockingCall&) = delete;
  BlockingCall& operator=(const BlockingCall&) = delete;

  // Runs the body until it yields or returns. Does nothing after it has returned.
  void Resume();
  // Runs the body to its end. Each Yield returns false from now on.
  void Cancel();
  // Lets the simulation run until the next Resume. False if the call is cancelled.
  bool Yield();
  bool finished() const { return finished_; }

 private:
  void GiveTurn(bool to_body);
  void AwaitTurn(bool of_body);

  std::mutex mutex_;
  std::condition_variable changed_;
  bool body_runs_ = false;
  bool cancelled_ = false;
  bool finished_ = false;
  std::thread thread_;
};

}  // namespace kvd::sim
