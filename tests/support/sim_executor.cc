#include "support/sim_executor.h"

#include <algorithm>
#include <deque>
#include <limits>
#include <map>
#include <optional>
#include <utility>
#include <vector>

namespace kvd::base {
namespace {

class SimClock final : public Clock {
 public:
  Nanos Monotonic() const override { return now; }
  Nanos Wall() const override { return kWallAtStart + now + stepped; }

  Nanos now{0};
  Nanos stepped{0};

 private:
  static constexpr Nanos kWallAtStart = std::chrono::seconds(1'700'000'000);
};

class SimExecutor;

struct ReadyTask {
  uint64_t sequence;
  Task task;
};

struct Timer {
  SimExecutor* executor;
  Task task;
};

// Shared by the scheduler and its executors, so that any of them may be destroyed first.
struct SimState {
  explicit SimState(uint64_t seed) : random(Random(seed).Split("scheduler")) {}

  using TimerKey =
      std::pair<Nanos, uint64_t>;  // (due, ID); IDs grow, so timers due together keep their order

  SimClock clock;
  Random random;
  uint64_t next_sequence = 1;
  uint32_t next_executor = 0;
  std::map<TimerKey, Timer> timers;
  std::map<uint64_t, Nanos> timer_due;
  std::vector<SimExecutor*> ready;       // executors with queued tasks; their order affects the schedule
  const SimExecutor* current = nullptr;  // the one whose task is running
  uint64_t trace = 0xcbf29ce484222325;
};

class SimExecutor final : public Executor {
 public:
  SimExecutor(std::shared_ptr<SimState> state, std::string name)
      : state_(std::move(state)), number_(state_->next_executor++), name_(std::move(name)) {}
  ~SimExecutor() override;

  void Post(Task task) override { Enqueue(state_->next_sequence++, std::move(task)); }
  TimerId PostAfter(Nanos delay, Task task) override;
  bool Cancel(TimerId id) override;
  Clock& clock() override { return state_->clock; }
  bool IsCurrent() const override { return state_->current == this; }

  void Enqueue(uint64_t sequence, Task task) {
    if (closing_) return;
    if (tasks_.empty()) state_->ready.push_back(this);
    tasks_.push_back({sequence, std::move(task)});
  }
  // Removes the first task from the queue. REQUIRES: a task is queued.
  ReadyTask TakeNext();
  uint32_t number() const { return number_; }

 private:
  const std::shared_ptr<SimState> state_;
  const uint32_t number_;
  const std::string name_;
  std::deque<ReadyTask> tasks_;
  bool closing_ = false;
};

SimExecutor::~SimExecutor() {
  closing_ = true;
  if (state_->current == this) state_->current = nullptr;
  std::erase(state_->ready, this);
  // Destroyed at the end, because the destructor of a task may use another executor.
  std::vector<Task> dropped;
  for (auto it = state_->timers.begin(); it != state_->timers.end();) {
    if (it->second.executor == this) {
      dropped.push_back(std::move(it->second.task));
      state_->timer_due.erase(it->first.second);
      it = state_->timers.erase(it);
    } else {
      ++it;
    }
  }
  for (ReadyTask& t : tasks_) dropped.push_back(std::move(t.task));
}

Executor::TimerId SimExecutor::PostAfter(Nanos delay, Task task) {
  const Nanos now = state_->clock.now;
  const Nanos at = delay > Nanos::max() - now ? Nanos::max() : now + std::max(delay, Nanos::zero());
  const uint64_t id = state_->next_sequence++;
  if (closing_) return id;
  state_->timers.emplace(SimState::TimerKey(at, id), Timer{this, std::move(task)});
  state_->timer_due.emplace(id, at);
  return id;
}

bool SimExecutor::Cancel(TimerId id) {
  auto due = state_->timer_due.find(id);
  if (due == state_->timer_due.end()) return false;
  auto timer = state_->timers.find({due->second, id});
  if (timer->second.executor != this) return false;
  Task dropped = std::move(timer->second.task);
  state_->timers.erase(timer);
  state_->timer_due.erase(due);
  return true;
}

ReadyTask SimExecutor::TakeNext() {
  ReadyTask next = std::move(tasks_.front());
  tasks_.pop_front();
  if (tasks_.empty()) std::erase(state_->ready, this);
  return next;
}

}  // namespace

struct SimScheduler::Impl {
  explicit Impl(uint64_t seed) : state(std::make_shared<SimState>(seed)) {}

  // When the next task is due; nullopt if there is none.
  std::optional<Nanos> NextTime() const {
    if (!state->ready.empty()) return state->clock.now;
    if (state->timers.empty()) return std::nullopt;
    return std::max(state->clock.now, state->timers.begin()->first.first);
  }
  // Queues the tasks of all timers that are due on their executors.
  void ReleaseTimers() {
    while (!state->timers.empty() && state->timers.begin()->first.first <= state->clock.now) {
      auto it = state->timers.begin();
      const uint64_t id = it->first.second;
      Timer timer = std::move(it->second);
      state->timers.erase(it);
      state->timer_due.erase(id);
      timer.executor->Enqueue(id, std::move(timer.task));
    }
  }
  void Trace(uint64_t value) {
    for (int shift = 0; shift < 64; shift += 8) {
      state->trace = (state->trace ^ ((value >> shift) & 0xff)) * 0x100000001b3;
    }
  }

  std::shared_ptr<SimState> state;
};

SimScheduler::SimScheduler(uint64_t seed) : impl_(std::make_unique<Impl>(seed)) {}
SimScheduler::~SimScheduler() = default;

std::unique_ptr<Executor> SimScheduler::NewExecutor(std::string name) {
  return std::make_unique<SimExecutor>(impl_->state, std::move(name));
}

void SimScheduler::StepWallClock(Nanos by) {
  impl_->state->clock.stepped += by;
}

Clock& SimScheduler::clock() {
  return impl_->state->clock;
}

bool SimScheduler::RunOne() {
  SimState& state = *impl_->state;
  const std::optional<Nanos> next = impl_->NextTime();
  if (!next) return false;
  state.clock.now = *next;
  impl_->ReleaseTimers();
  SimExecutor* executor = state.ready[state.random.Below(state.ready.size())];
  ReadyTask ready = executor->TakeNext();
  impl_->Trace(static_cast<uint64_t>(state.clock.now.count()));
  impl_->Trace(executor->number());
  impl_->Trace(ready.sequence);
  const SimExecutor* outer = state.current;
  state.current = executor;
  ready.task();
  ready.task = nullptr;  // while its executor is still current, as in ThreadExecutor
  state.current = outer;
  return true;
}

void SimScheduler::RunFor(Nanos duration) {
  const Nanos end = clock().Monotonic() + duration;
  for (auto next = impl_->NextTime(); next && *next <= end; next = impl_->NextTime()) RunOne();
  impl_->state->clock.now = end;
}

bool SimScheduler::RunUntil(const std::function<bool()>& done, Nanos limit) {
  const Nanos end = clock().Monotonic() + limit;
  while (!done()) {
    const std::optional<Nanos> next = impl_->NextTime();
    if (!next || *next > end) {
      impl_->state->clock.now = end;
      return done();
    }
    RunOne();
  }
  return true;
}

uint64_t SimScheduler::TraceHash() const {
  return impl_->state->trace;
}

}  // namespace kvd::base
