#include "base/paced_executor.h"

#include <gtest/gtest.h>

#include "support/sim_executor.h"

namespace kvd::base {
namespace {

using std::chrono::milliseconds;

class PacedExecutorTest : public testing::Test {
 protected:
  void Beat() {
    paced_.Beat();
    target_->PostAfter(milliseconds(250), [this] { Beat(); });
  }
  void StartBeat() {
    target_->Post([this] { Beat(); });
    world_.RunFor(milliseconds(5));
  }
  void Repeat(Nanos period) {
    paced_.PostAfter(period, [this, period, due = world_.clock().Monotonic() + period] {
      EXPECT_GE(world_.clock().Monotonic(), due);
      ++runs_;
      Repeat(period);
    });
  }
  int RunsWithin(int ms) {
    runs_ = 0;
    world_.RunFor(milliseconds(ms));
    return runs_;
  }

  SimScheduler world_{1};
  std::unique_ptr<Executor> target_ = world_.NewExecutor("target");
  PacedExecutor paced_{*target_, {.exact_below = milliseconds(10), .exact_after_task = 3}};
  int runs_ = 0;
};

TEST_F(PacedExecutorTest, Timer_BeforeTheFirstBeat_IsExact) {
  Repeat(milliseconds(20));
  EXPECT_EQ(RunsWithin(110), 5);
}

TEST_F(PacedExecutorTest, Timer_Short_IsExact) {
  StartBeat();
  Repeat(milliseconds(8));
  EXPECT_EQ(RunsWithin(20), 2);
}

TEST_F(PacedExecutorTest, Period_OfSeveralBeats_IsKept) {
  StartBeat();
  Repeat(milliseconds(500));
  EXPECT_EQ(RunsWithin(10'400), 20);
}

TEST_F(PacedExecutorTest, Ticks_AfterATask_AreFastForAWhile) {
  StartBeat();
  Repeat(milliseconds(10));
  EXPECT_EQ(RunsWithin(1050), 4);
  paced_.Post([] {});
  EXPECT_EQ(RunsWithin(100), 4);
  EXPECT_EQ(RunsWithin(1000), 4);
}

TEST_F(PacedExecutorTest, Cancel_AlsoAfterATask_PreventsTheRun) {
  StartBeat();
  for (const int delay : {20, 1, 30}) {
    const Executor::TimerId id = paced_.PostAfter(milliseconds(delay), [this] { ++runs_; });
    paced_.Post([] {});
    EXPECT_TRUE(paced_.Cancel(id));
    EXPECT_FALSE(paced_.Cancel(id));
  }
  EXPECT_EQ(RunsWithin(1000), 0);
}

}  // namespace
}  // namespace kvd::base
