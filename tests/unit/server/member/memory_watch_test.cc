#include "server/member/memory_watch.h"

#include <gtest/gtest.h>

#include <atomic>
#include <string>
#include <thread>

namespace kvd::server {
namespace {

constexpr uint64_t kMiB = uint64_t{1} << 20;

template <typename Condition>
bool Becomes(Condition condition) {
  for (int i = 0; i < 2000 && !condition(); ++i) std::this_thread::sleep_for(std::chrono::milliseconds(10));
  return condition();
}

class MemoryWatchTest : public testing::Test {
 protected:
  base::MemoryBudget budget_{1024 * kMiB};
  std::atomic<uint64_t> events_{0};
  std::atomic<bool> held_{false};
  base::ThreadExecutor background_{"background"};
  MemoryWatch watch_{budget_,
                     ShareMemory(1024 * kMiB),
                     {[this] { return events_.load(); }, [this](bool hold) { held_ = hold; }},
                     background_};
};

TEST_F(MemoryWatchTest, MemoryThatIsNotCharged_LeavesLessForRequests) {
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
  GTEST_SKIP() << "sanitizers keep a copy of the memory, which is not charged";
#endif
  watch_.Start();
  const uint64_t before = budget_.limit();
  ASSERT_LT(before, 1024 * kMiB);
  {
    const std::string other(ShareMemory(1024 * kMiB).Base() + 200 * kMiB, 'x');
    EXPECT_TRUE(Becomes([&] { return budget_.limit() + 200 * kMiB < before; }));
    // The same memory as a charge: it does not count twice.
    base::MemoryCharge charge(budget_, "other");
    charge.Set({.other = other.size()});
    EXPECT_TRUE(Becomes([&] { return budget_.limit() == before; }));
  }
  background_.Stop();
}

TEST_F(MemoryWatchTest, EventsForWatchers_Charged) {
  watch_.Start();
  events_ = 100 * kMiB;
  EXPECT_TRUE(Becomes([&] { return budget_.used() == 100 * kMiB; }));
  events_ = 0;
  EXPECT_TRUE(Becomes([&] { return budget_.used() == 0; }));
  background_.Stop();
}

TEST_F(MemoryWatchTest, EventsForWatchersTakeTooMuch_HistoryHeldUntilTheyAreSent) {
  watch_.Start();
  events_ = 200 * kMiB;
  EXPECT_TRUE(Becomes([&] { return budget_.used() == 200 * kMiB; }));
  EXPECT_FALSE(held_);
  events_ = 800 * kMiB;
  EXPECT_TRUE(Becomes([&] { return held_.load(); }));
  events_ = 0;
  EXPECT_TRUE(Becomes([&] { return !held_; }));
  background_.Stop();
}

TEST(MemoryWatch, NoLimit_BudgetStaysOpen) {
  base::MemoryBudget budget;
  base::ThreadExecutor background("background");
  MemoryWatch watch(budget, ShareMemory(0), {[] { return uint64_t{0}; }, [](bool) {}}, background);
  watch.Start();
  background.Stop();
  EXPECT_EQ(budget.limit(), UINT64_MAX);
}

}  // namespace
}  // namespace kvd::server
