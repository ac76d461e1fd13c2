// What all parts of a run with an operator share: the scheduler, the verdict, and the log of events.
// Thread-compatible.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "base/executor.h"
#include "base/random.h"
#include "operator/tally.h"
#include "support/sim_executor.h"
#include "verdict.h"

namespace kvd::sim {

class World {
 public:
  World(uint64_t seed, bool log_events);

  base::SimScheduler& scheduler() { return scheduler_; }
  // For tasks that belong to no member.
  base::Executor& outside() { return *outside_; }
  base::Nanos Now() { return scheduler_.clock().Monotonic(); }
  base::Random RandomFor(std::string_view purpose) const { return random_.Split(purpose); }
  Verdict& verdict() { return verdict_; }

  void Note(const std::string& what);
  // Notes the event and adds it to the tally.
  void Count(Occurrence what, const std::string& details = "");

  // `pass` is called every few milliseconds, outside of all tasks. So it may end processes.
  void SetPass(std::function<void()> pass) { pass_ = std::move(pass); }
  // Runs for at most `limit`, until `done` or the first failure. True if done.
  bool RunUntil(const std::function<bool()>& done, base::Nanos limit);
  void RunFor(base::Nanos time);

 private:
  const bool log_events_;
  const base::Random random_;
  base::Random slices_;
  base::SimScheduler scheduler_;
  const std::unique_ptr<base::Executor> outside_;
  Verdict verdict_;
  std::function<void()> pass_;
};

// Uniform from 0 to `most`.
base::Nanos UpTo(base::Nanos most, base::Random& random);

}  // namespace kvd::sim
