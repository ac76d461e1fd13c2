// One thread of a simulated member. Its tasks run on the seeded scheduler in the order of Post. Each task
// starts after a random latency. No task runs while the member is paused. Timers use the member's clock,
// which can run fast or slow.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <string>

#include "base/executor.h"
#include "base/random.h"
#include "support/sim_executor.h"

namespace kvd::sim {

// How a member's clocks differ from the simulated time.
struct MemberTime {
  double rate = 1.0;  // speed of its clocks since `since`
  base::Nanos since{0};
  base::Nanos at_since{0};  // its monotonic clock at that time
  base::Nanos wall_offset{0};
  base::Nanos paused_until{0};  // in simulated time

  base::Nanos Monotonic(base::Nanos now) const {
    return at_since + base::Nanos(static_cast<int64_t>(static_cast<double>((now - since).count()) * rate));
  }
  void SetRate(base::Nanos now, double new_rate) {
    at_since = Monotonic(now);
    since = now;
    rate = new_rate;
  }
};

// How long a task waits before it runs. For the log thread this is the latency of the disk.
struct Latency {
  base::Nanos max{0};         // uniformly distributed from 0
  double stall_chance = 0.0;  // per task
  base::Nanos max_stall{0};
  bool hangs = false;  // no task runs while this is set
};

class MemberClock final : public base::Clock {
 public:
  MemberClock(base::Clock& world, const MemberTime& time) : world_(world), time_(time) {}
  base::Nanos Monotonic() const override { return time_.Monotonic(world_.Monotonic()); }
  base::Nanos Wall() const override {
    base::Nanos now = world_.Monotonic();
    return world_.Wall() - now + time_.Monotonic(now) + time_.wall_offset;
  }

 private:
  base::Clock& world_;
  const MemberTime& time_;
};

// Thread-compatible, as all of the simulation. Borrows everything it is given.
class MemberExecutor final : public base::Executor {
 public:
  MemberExecutor(base::SimScheduler& scheduler, const std::string& name, base::Clock& clock,
                 const MemberTime& time, const Latency& latency, base::Random random);
  ~MemberExecutor() override;

  // Destroys the queued tasks and timers, and everything that is posted from now on.
  void Stop();

  void Post(base::Task task) override;
  TimerId PostAfter(base::Nanos delay, base::Task task) override;
  bool Cancel(TimerId id) override;
  base::Clock& clock() override { return clock_; }
  bool IsCurrent() const override { return running_; }

 private:
  struct Queued {
    TimerId timer;  // 0: posted
    base::Task task;
  };
  void Enqueue(Queued queued);
  void Pump();
  void RunNext();

  base::SimScheduler& scheduler_;
  base::Clock& clock_;
  const MemberTime& time_;
  const Latency& latency_;
  base::Random random_;
  std::deque<Queued> queue_;
  std::map<TimerId, TimerId> timers_;  // ID in this executor -> ID in inner_
  TimerId next_timer_ = 1;
  bool scheduled_ = false;
  bool running_ = false;
  bool stopped_ = false;
  std::unique_ptr<base::Executor> inner_;
};

}  // namespace kvd::sim
