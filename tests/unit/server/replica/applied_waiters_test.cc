#include "server/replica/applied_waiters.h"

#include <gtest/gtest.h>

#include <chrono>
#include <string>

#include "support/sim_executor.h"

namespace kvd::server {
namespace {

using std::chrono::seconds;

class AppliedWaitersTest : public ::testing::Test {
 protected:
  void Wait(uint64_t index) {
    waiters_.Wait(index, [this, index](Error error) {
      answers_ += std::to_string(index) + (error == Error::kOk                        ? " "
                                           : error == Error::kTimeoutWaitAppliedIndex ? "late "
                                                                                      : "stopped ");
    });
  }
  std::string Answers() { return std::exchange(answers_, {}); }

  base::SimScheduler world_{1};
  AppliedWaiters waiters_{5, world_.clock(), seconds(7)};
  std::string answers_;
};

TEST_F(AppliedWaitersTest, Callback_RunsOnceItsIndexIsApplied) {
  Wait(5);
  EXPECT_EQ(Answers(), "5 ");
  Wait(8);
  Wait(6);
  EXPECT_EQ(Answers(), "");
  waiters_.Advance(7);
  EXPECT_EQ(Answers(), "6 ");
  waiters_.FailAll(Error::kStopped);
  EXPECT_EQ(Answers(), "8stopped ");
}

TEST_F(AppliedWaitersTest, Callback_ExpiresIfItsIndexIsNotReached) {
  Wait(9);
  world_.RunFor(seconds(4));
  Wait(8);
  waiters_.Expire();
  EXPECT_EQ(Answers(), "");
  world_.RunFor(seconds(3));
  waiters_.Expire();
  EXPECT_EQ(Answers(), "9late ");
  waiters_.Expire();
  waiters_.Advance(8);
  EXPECT_EQ(Answers(), "8 ");
  Wait(9);
  world_.RunFor(seconds(6));
  waiters_.Expire();
  EXPECT_EQ(Answers(), "");
  world_.RunFor(seconds(1));
  waiters_.Expire();
  EXPECT_EQ(Answers(), "9late ");
}

}  // namespace
}  // namespace kvd::server
