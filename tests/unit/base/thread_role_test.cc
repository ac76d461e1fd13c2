#include "base/thread_role.h"

#include <gtest/gtest.h>

#include "support/sim_executor.h"

namespace kvd::base {
namespace {

// A component as the header recommends it. With Clang this also checks that the annotations compile.
class Counter {
 public:
  explicit Counter(Executor& executor) : executor_(executor), role_(executor) {}

  void Increment() {
    executor_.Post([this] {
      role_.AssertHeld();
      Add(1);
    });
  }
  int value() const {
    role_.AssertHeld();
    return value_;
  }

 private:
  void Add(int n) ABSL_EXCLUSIVE_LOCKS_REQUIRED(role_) { value_ += n; }

  Executor& executor_;
  const ThreadRole role_;
  int value_ ABSL_GUARDED_BY(role_) = 0;
};

TEST(ThreadRole, AssertHeld_PassesOnItsExecutor) {
  SimScheduler scheduler(1);
  auto executor = scheduler.NewExecutor("counter");
  Counter counter(*executor);
  counter.Increment();
  counter.Increment();
  int value = 0;
  executor->Post([&] { value = counter.value(); });
  while (scheduler.RunOne()) {
  }
  EXPECT_EQ(value, 2);
}

TEST(ThreadRoleDeathTest, AssertHeld_EndsTheProcessElsewhere) {
  SimScheduler scheduler(1);
  auto executor = scheduler.NewExecutor("counter");
  auto other = scheduler.NewExecutor("other");
  Counter counter(*executor);
  EXPECT_DEATH(counter.value(), "executor of its role");
  other->Post([&] { (void)counter.value(); });
  EXPECT_DEATH(scheduler.RunOne(), "executor of its role");
}

}  // namespace
}  // namespace kvd::base
