// Leases while the leader's process stands still.
#include <gtest/gtest.h>

#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "server/lease/lessor.h"
#include "support/sim_executor.h"

namespace kvd::server {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

// Time passes during a pause, and no task runs.
class Process final : public base::Executor, private base::Clock {
 public:
  void RunFor(base::Nanos time) { scheduler_.RunFor(time); }
  void Pause(base::Nanos time) { paused_ += time; }

  void Post(base::Task task) override { executor_->Post(std::move(task)); }
  TimerId PostAfter(base::Nanos delay, base::Task task) override {
    return executor_->PostAfter(delay, std::move(task));
  }
  bool Cancel(TimerId id) override { return executor_->Cancel(id); }
  base::Clock& clock() override { return *this; }
  bool IsCurrent() const override { return executor_->IsCurrent(); }

 private:
  base::Nanos Monotonic() const override { return executor_->clock().Monotonic() + paused_; }
  base::Nanos Wall() const override { return executor_->clock().Wall() + paused_; }

  base::SimScheduler scheduler_{1};
  const std::unique_ptr<base::Executor> executor_ = scheduler_.NewExecutor("lease");
  base::Nanos paused_{0};
};

// Two leases of 5 s.
class PausedLeader : public testing::TestWithParam<int> {
 protected:
  static constexpr int64_t kRenewed = 1, kAbandoned = 2;

  PausedLeader() {
    lessor_.Promote(2, seconds(1));
    process_.RunFor(milliseconds(GetParam()));  // the position of the pause between two scans
    EXPECT_TRUE(lessor_.Grant(kRenewed, 5).ok());
    EXPECT_TRUE(lessor_.Grant(kAbandoned, 5).ok());
  }
  bool Renew() {
    if (lessor_.NeedsEntry({kRenewed})) {
      lessor_.LogRenewals({kRenewed}, [](bool) {});
      process_.RunFor(base::Nanos(0));
    }
    return lessor_.RenewAtOnce({kRenewed}) == std::vector<int64_t>{5};
  }

  Process process_;
  std::set<int64_t> expired_;
  Lessor lessor_{
      {.on_expired = [this](uint64_t,
                            const std::vector<int64_t>& ids) { expired_.insert(ids.begin(), ids.end()); },
       .on_entry =
           [this](uint64_t, const LeaseEntry& entry, Lessor::Logged done) {
             lessor_.Apply(entry);
             done(true);
           }},
      process_};
};

TEST_P(PausedLeader, RenewalIsReadBeforeTheNextScan_LeaseLives) {
  process_.RunFor(milliseconds(4990));
  process_.Pause(seconds(9));
  EXPECT_TRUE(Renew());
  process_.RunFor(milliseconds(1500));
  EXPECT_EQ(expired_, std::set{kAbandoned});
}

TEST_P(PausedLeader, RenewalIsReadAfterTheNextScan_LeaseLives) {
  process_.RunFor(milliseconds(4990));
  process_.Pause(seconds(9));
  process_.RunFor(milliseconds(505));
  EXPECT_TRUE(Renew());
  process_.RunFor(seconds(1));
  EXPECT_EQ(expired_, std::set{kAbandoned});
}

TEST_P(PausedLeader, ClientReturnsLater_HasTheRestOfItsTime) {
  process_.RunFor(seconds(1));
  process_.Pause(seconds(60));
  process_.RunFor(seconds(3));
  EXPECT_TRUE(Renew());
  process_.RunFor(milliseconds(1600));
  EXPECT_EQ(expired_, std::set{kAbandoned});
}

TEST_P(PausedLeader, PauseBeforeEachScan_AbandonedLeaseEnds) {
  for (int i = 0; i < 12; ++i) {
    process_.Pause(seconds(9));
    process_.RunFor(milliseconds(500));
    EXPECT_TRUE(Renew());
  }
  EXPECT_EQ(expired_, std::set{kAbandoned});
}

TEST_P(PausedLeader, ExpiredBeforeThePause_IsNotRevived) {
  process_.RunFor(milliseconds(5001));
  EXPECT_FALSE(Renew());
  process_.Pause(seconds(9));
  EXPECT_FALSE(Renew());
}

INSTANTIATE_TEST_SUITE_P(Lessor, PausedLeader, testing::Values(0, 100, 300, 499));

}  // namespace
}  // namespace kvd::server
