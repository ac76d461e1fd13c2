#include "base/executor_pool.h"

#include <gtest/gtest.h>

#include <memory>

#include "support/sim_executor.h"

namespace kvd::base {
namespace {

TEST(ExecutorPoolTest, Take_ReturnsTheFirstExecutorWithTheFewestJobs) {
  SimScheduler scheduler(1);
  const auto a = scheduler.NewExecutor("a"), b = scheduler.NewExecutor("b"), c = scheduler.NewExecutor("c");
  ExecutorPool pool(*a);
  pool.Add(*b);
  pool.Add(*c);
  const ExecutorPool copy = pool;
  for (int i = 0; i < 3; ++i) EXPECT_EQ(pool.Take().get(), a.get());

  ExecutorPool::Job first = pool.Take(), second = copy.Take(), third = pool.Take();
  EXPECT_EQ(second.get(), b.get());
  EXPECT_EQ(third.get(), c.get());
  EXPECT_EQ(pool.Take().get(), a.get());
  second.reset();
  EXPECT_EQ(copy.Take().get(), b.get());
}

}  // namespace
}  // namespace kvd::base
