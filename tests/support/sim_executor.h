// Executors for tests and simulations: one scheduler runs the tasks of all of them on the calling thread, in
// simulated time. Tasks run in the order of their time, and a seeded generator chooses among executors whose
// tasks are due at the same time. So the seed determines the whole schedule.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "base/clock.h"
#include "base/executor.h"
#include "base/random.h"

namespace kvd::base {

// Thread-compatible: used on the test's thread only.
class SimScheduler {
 public:
  explicit SimScheduler(uint64_t seed);
  ~SimScheduler();

  // An executor that this scheduler runs. Its own tasks run in the order of Post. Destroying it destroys its
  // queued tasks. It may outlive the scheduler.
  std::unique_ptr<Executor> NewExecutor(std::string name);
  // The simulated time, which all executors share.
  Clock& clock();
  void StepWallClock(Nanos by);

  // Runs the next task, after moving the time forward to it. False if there is none.
  bool RunOne();
  // Runs everything that is due within `duration` from now, then sets the time to the end of it.
  void RunFor(Nanos duration);
  // Runs until done() is true, for at most `limit` of simulated time. Returns done().
  bool RunUntil(const std::function<bool()>& done, Nanos limit);
  // A hash over the time, executor and number of every task that has run. Two runs of one seed must agree on
  // it.
  uint64_t TraceHash() const;

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace kvd::base
