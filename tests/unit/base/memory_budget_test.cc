#include "base/memory_budget.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <thread>
#include <vector>

namespace kvd::base {
namespace {

constexpr size_t kMiB = size_t{1} << 20;
constexpr size_t kStep = MemoryCharge::kStepBytes;

TEST(MemoryBudget, SmallAmounts_ChangeNothingShared) {
  MemoryBudget budget(1);
  MemoryCharge charge(budget, "a");
  for (size_t held : {size_t{0}, size_t{5000}, kStep - 1, size_t{0}}) {
    charge.Set({held, held, held});
    EXPECT_EQ(budget.used(), 0u);
  }
}

TEST(MemoryBudget, ChargeFollowsWhatIsHeld_AndEndsAtZero) {
  MemoryBudget budget(1);
  {
    MemoryCharge charge(budget, "a");
    for (size_t held : {kStep, 10 * kStep + 17, 3 * kMiB, 2 * kMiB, kStep}) {
      charge.Set({.requests = held});
      EXPECT_GT(budget.used() + kStep, held);
      EXPECT_LE(budget.used(), held);
    }
    charge.Set({.requests = 100});
    EXPECT_EQ(budget.used(), 0u);
    charge.Set({kMiB, kMiB, kMiB});
  }
  EXPECT_EQ(budget.used(), 0u);
}

// Holders that take as much as they may, one after the other, and free nothing.
class Shares : public testing::Test {
 protected:
  static constexpr size_t kLimit = 96 * kMiB;
  Shares() { budget_.SetLimit(kLimit); }

  size_t TakeRequests(size_t bytes) {
    MemoryCharge& charge = charges_.emplace_back(budget_, "requests");
    size_t held = 0;
    while (budget_.FitsRequests(held, bytes)) charge.Set({.requests = held += bytes});
    return held;
  }
  size_t TakeResponses(size_t bytes) {
    MemoryCharge& charge = charges_.emplace_back(budget_, "responses");
    size_t held = 0;
    while (budget_.FitsResponses(held, bytes)) charge.Set({.responses = held += bytes});
    return held;
  }

  MemoryBudget budget_{256 * kMiB};
  std::deque<MemoryCharge> charges_;
};

TEST_F(Shares, OneHolder_GetsMuch_AndLeavesRoomForLargeWork) {
  EXPECT_NEAR(TakeRequests(4096), kLimit / 2, kMiB);
  EXPECT_NEAR(TakeResponses(4096), kLimit * 3 / 8, kMiB);
  EXPECT_TRUE(budget_.FitsRequests(0, kMiB));
  EXPECT_TRUE(budget_.FitsResponses(0, MemoryBudget::kHugeBytes));
}

TEST_F(Shares, ManyHolders_StayWithinTheLimit_AndLeaveRoomForSmallerWork) {
  for (const size_t bytes : {kMiB, size_t{200'000}, size_t{20'000}}) {
    EXPECT_TRUE(budget_.FitsRequests(0, bytes)) << bytes;
    EXPECT_TRUE(budget_.FitsResponses(0, bytes)) << bytes;
    for (int i = 0; i < 1000; ++i) {
      TakeRequests(bytes);
      TakeResponses(bytes);
    }
    EXPECT_FALSE(budget_.FitsRequests(0, bytes));
    EXPECT_FALSE(budget_.FitsResponses(0, bytes));
    EXPECT_LE(budget_.used(), kLimit);
    EXPECT_TRUE(budget_.IsShort());
  }
  EXPECT_TRUE(budget_.FitsRequests(0, MemoryBudget::kOwnBytes));
  EXPECT_TRUE(budget_.FitsResponses(0, MemoryBudget::kOwnBytes));
}

TEST_F(Shares, RequestsHoldMoreThanALoweredLimit_ResponsesStillFit) {
  for (int i = 0; i < 100; ++i) TakeRequests(4096);
  budget_.SetLimit(64 * kMiB);
  EXPECT_GT(budget_.used(), budget_.limit());
  EXPECT_TRUE(budget_.FitsResponses(0, MemoryBudget::kHugeBytes));
  EXPECT_TRUE(budget_.FitsRequests(4096)) << "a health check";
}

TEST_F(Shares, EndedCallsHoldEverything_NoCallFits) {
  budget_.AddEnded({.requests = kLimit});
  EXPECT_FALSE(budget_.FitsRequests(4096));
  EXPECT_EQ(budget_.LargestHolders(1).at(0).first, "cancelled calls");
  budget_.RemoveEnded({.requests = kLimit});
  EXPECT_TRUE(budget_.FitsRequests(4096));
  EXPECT_EQ(budget_.used(), 0u);
}

TEST_F(Shares, HugeResponse_MayTakeThreeQuarters_UnlessItIsUrgent) {
  EXPECT_FALSE(budget_.RefuseAnswer(70 * kMiB, /*has_room=*/true));
  EXPECT_TRUE(budget_.RefuseAnswer(73 * kMiB, /*has_room=*/true));
  budget_.SetLimit(kLimit, /*urgent=*/true);
  EXPECT_TRUE(budget_.RefuseAnswer(5 * kMiB, /*has_room=*/true));
  EXPECT_FALSE(budget_.RefuseAnswer(kMiB, /*has_room=*/false));
  for (int i = 0; i < 100; ++i) TakeResponses(kMiB);
  EXPECT_TRUE(budget_.RefuseAnswer(kMiB, /*has_room=*/false));
  EXPECT_FALSE(budget_.RefuseAnswer(kMiB, /*has_room=*/true));
}

TEST_F(Shares, Waits_AreGrantedInTheirOrder_BeforeTheHolderCanTakeMore) {
  for (int i = 0; i < 100; ++i) TakeResponses(kMiB);
  std::vector<int> granted;
  MemoryWait gone(budget_, [&] { granted.push_back(0); });
  MemoryWait first(budget_, [&] { granted.push_back(1); });
  MemoryWait second(budget_, [&] { granted.push_back(2); });
  for (MemoryWait* wait : {&gone, &first, &second}) wait->Begin(kMiB);
  gone.End();
  EXPECT_EQ(budget_.waiting(), 2u);
  EXPECT_TRUE(granted.empty());
  MemoryCharge& holder = charges_.front();
  holder.Set({.responses = holder.charged() - kMiB});
  EXPECT_EQ(granted, std::vector{1});
  EXPECT_FALSE(budget_.FitsResponses(0, kMiB));
  first.End();
  EXPECT_EQ(granted, (std::vector{1, 2}));
  second.End();
  charges_.clear();
  EXPECT_EQ(budget_.used(), 0u);
}

// Each holder takes a new response whenever its client has read one.
TEST_F(Shares, LargeResponseBesideAFloodOfSmallOnes_IsGranted) {
  static constexpr size_t kSmall = 2 * kStep;
  for (int i = 0; i < 200; ++i) TakeResponses(kSmall);
  const auto turn = [this] {
    for (MemoryCharge& charge : charges_) {
      size_t held = charge.charged() - std::min(charge.charged(), kSmall);
      charge.Set({.responses = held});
      while (budget_.FitsResponses(held, kSmall)) charge.Set({.responses = held += kSmall});
    }
  };
  for (int i = 0; i < 2000; ++i) turn();
  MemoryWait large(budget_, [] {});
  large.Begin(kMiB);
  EXPECT_FALSE(large.granted());
  for (int i = 0; i < 10; ++i) turn();
  EXPECT_TRUE(large.granted());
}

TEST(MemoryBudget, Refuse_CountsByReason_AndNamesTheLimit) {
  MemoryBudget budget(1024 * kMiB);
  budget.SetLimit(300 * kMiB);
  const std::string text = budget.Refuse(MemoryBudget::Refusal::kAnswer);
  EXPECT_NE(text.find("--memory-limit=1024 MiB"), std::string::npos) << text;
  EXPECT_NE(text.find("300 MiB"), std::string::npos) << text;
  budget.Refuse(MemoryBudget::Refusal::kCall);
  EXPECT_EQ(budget.refusals(MemoryBudget::Refusal::kAnswer), 1u);
  EXPECT_EQ(budget.refusals(MemoryBudget::Refusal::kRequest), 0u);
  EXPECT_EQ(budget.refusals(), 2u);
}

TEST(MemoryBudget, LargestHolders_InOrder) {
  MemoryBudget budget(1);
  MemoryCharge small(budget, "small"), some(budget, "some"), most(budget, "most"), gone(budget, "gone");
  small.Set({.responses = kMiB / 2});
  some.Set({.responses = 2 * kMiB});
  most.Set({.responses = 3 * kMiB});
  gone.Set({.responses = 9 * kMiB});
  gone.Set({});
  const auto holders = budget.LargestHolders(5);
  ASSERT_EQ(holders.size(), 2u);
  EXPECT_EQ(holders[0], (std::pair<std::string, uint64_t>("most", 3 * kMiB)));
  EXPECT_EQ(holders[1].first, "some");
  EXPECT_EQ(budget.LargestHolders(1).size(), 1u);
}

TEST(MemoryBudget, ManyThreads_EndAtZero) {
  MemoryBudget budget(1);
  budget.SetLimit(16 * kMiB);
  std::vector<std::thread> threads;
  for (int t = 0; t < 4; ++t) {
    threads.emplace_back([&budget, t] {
      MemoryCharge charge(budget, std::to_string(t));
      MemoryWait wait(budget, [] {});
      for (size_t i = 0; i < 20'000; ++i) {
        wait.Begin(kMiB);
        charge.Set({.responses = (i * 7919) % (4 * kMiB)});
        wait.End();
      }
    });
  }
  for (int i = 0; i < 1000; ++i) budget.LargestHolders(4);
  for (std::thread& thread : threads) thread.join();
  EXPECT_EQ(budget.used(), 0u);
  EXPECT_TRUE(budget.LargestHolders(4).empty());
}

}  // namespace
}  // namespace kvd::base
