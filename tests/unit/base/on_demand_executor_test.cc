#include "base/on_demand_executor.h"

#include <gtest/gtest.h>
#include <sys/resource.h>

#include <future>

namespace kvd::base {
namespace {

class OnDemandExecutorTest : public testing::Test {
 protected:
  ~OnDemandExecutorTest() override { keeper_.Stop(); }

  static void Await(Executor& executor) {
    std::promise<void> done;
    const std::future<void> reached = done.get_future();
    executor.Post([own = std::move(done)]() mutable { own.set_value(); });
    reached.wait();
  }

  ThreadExecutor keeper_{"keeper"};
  OnDemandExecutor executor_{"on-demand", 0, keeper_, /*linger=*/Nanos(0)};
};

TEST_F(OnDemandExecutorTest, Tasks_WhileThreadsExitAndStart_AllRunInOrder) {
  constexpr int kTasks = 1000;
  int next = 0;
  for (int i = 0; i < kTasks; ++i) {
    const auto task = [this, &next, i] {
      EXPECT_TRUE(executor_.IsCurrent());
      EXPECT_EQ(next++, i);
    };
    i % 3 == 0 ? executor_.Post(task) : executor_.PostOrRun(task);
    if (i % 10 == 0) Await(executor_);
  }
  Await(executor_);
  EXPECT_EQ(next, kTasks);
}

TEST_F(OnDemandExecutorTest, Thread_ForACallerOfLowPriority_HasTheNormalOne) {
  ThreadExecutor low("low", /*nice=*/19);
  int nice = -100;
  low.Post([&] { executor_.Post([&] { nice = getpriority(PRIO_PROCESS, 0); }); });
  Await(low);
  Await(executor_);
  EXPECT_EQ(nice, getpriority(PRIO_PROCESS, 0));
}

TEST_F(OnDemandExecutorTest, Cancel_TimerIsDueAndQueued_PreventsOnlyItsRun) {
  int ran = 0;
  executor_.PostOrRun([&] {
    const Executor::TimerId first = executor_.PostAfter(Nanos(0), [&] { ran += 1; });
    executor_.PostAfter(Nanos(0), [&] { ran += 2; });
    Await(keeper_);
    Await(keeper_);  // timers run between two batches of tasks
    EXPECT_TRUE(executor_.Cancel(first));
  });
  Await(executor_);
  EXPECT_EQ(ran, 2);
}

}  // namespace
}  // namespace kvd::base
