#include "server/member/compaction/auto_compactor.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "support/sim_executor.h"

namespace kvd::server {
namespace {

using std::chrono::hours;
using std::chrono::minutes;
using std::chrono::seconds;
using Role = AutoCompactor::Facts::Role;

class AutoCompactorTest : public ::testing::Test {
 protected:
  // Also restarts it.
  void Start() {
    if (compactor_ != nullptr) compactor_->Stop();
    AutoCompactor::Hooks hooks;
    hooks.facts = [this] {
      facts_.revision = revision();
      if (facts_.stated.is_set()) facts_.remembered = facts_.stated;
      return facts_;
    };
    hooks.save = [this](std::string file) { saved_ = std::move(file); };
    hooks.compact = [this](int64_t target, absl::AnyInvocable<void(Error)> done) {
      asked_.push_back(target);
      if (answer_ == Error::kOk) facts_.compact_revision = target;
      done(answer_);
    };
    compactor_ = std::make_shared<AutoCompactor>(*executor_, std::move(hooks), saved_);
    facts_.remembered = compactor_->saved_retention();
    compactor_->Start();
    world_.RunFor(base::Nanos(1));
  }
  void Start(base::Nanos keep_time) {
    facts_.stated.time = keep_time;
    Start();
  }
  void StopFor(base::Nanos time) {
    compactor_->Stop();
    world_.RunFor(time);
  }
  void FillSpace() { facts_.is_short_of_space = facts_.history_fills_space = true; }
  // One revision a minute.
  int64_t revision() { return 1 + world_.clock().Monotonic() / minutes(1) - began_; }

  base::SimScheduler world_{1};
  std::unique_ptr<base::Executor> executor_ = world_.NewExecutor("compactor");
  const int64_t began_ = world_.clock().Monotonic() / minutes(1);
  AutoCompactor::Facts facts_{.role = Role::kLeader, .compact_revision = -1, .compacts_for_space = true};
  std::string saved_;
  Error answer_ = Error::kOk;
  std::vector<int64_t> asked_;
  std::shared_ptr<AutoCompactor> compactor_;
};

TEST_F(AutoCompactorTest, Periodic_FirstAfterTheWholeTime_ThenHourly) {
  Start(hours(8));
  world_.RunFor(hours(8) - minutes(1));
  EXPECT_TRUE(asked_.empty());
  world_.RunFor(minutes(2));
  ASSERT_EQ(asked_.size(), 1u);
  EXPECT_EQ(asked_[0], 1);
  world_.RunFor(hours(3));
  ASSERT_EQ(asked_.size(), 4u);
  // Eight hours stay, and nothing much older.
  for (size_t i = 1; i < asked_.size(); ++i) EXPECT_EQ(asked_[i] - asked_[i - 1], 60);
  EXPECT_GE(revision() - asked_.back(), 8 * 60);
  EXPECT_LE(revision() - asked_.back(), 9 * 60);
}

TEST_F(AutoCompactorTest, Periodic_ShortTimesCompactEachOfThem) {
  Start(minutes(30));
  world_.RunFor(hours(2) + minutes(1));
  EXPECT_EQ(asked_.size(), 4u);
}

TEST_F(AutoCompactorTest, Periodic_AFailureIsTriedAgainSoon) {
  Start(hours(1));
  answer_ = Error::kTimeout;
  world_.RunFor(hours(1) + minutes(1));
  ASSERT_EQ(asked_.size(), 1u);
  world_.RunFor(minutes(1));
  EXPECT_EQ(asked_.size(), 2u);
  answer_ = Error::kOk;
  world_.RunFor(minutes(1));
  EXPECT_EQ(asked_.size(), 3u);
  world_.RunFor(minutes(50));
  EXPECT_EQ(asked_.size(), 3u);
}

TEST_F(AutoCompactorTest, Periodic_CountsThroughNightlyRestarts) {
  for (int day = 0; day < 10; ++day) {
    Start(hours(72));
    world_.RunFor(hours(24));
    EXPECT_GE(revision() - facts_.compact_revision, std::min<int64_t>(72 * 60, revision()));
    EXPECT_LE(revision() - facts_.compact_revision, 74 * 60);
  }
}

TEST_F(AutoCompactorTest, Periodic_DamagedFile_CountsAnew) {
  Start(hours(1));
  world_.RunFor(minutes(50));
  saved_[20] ^= 1;
  Start();
  world_.RunFor(minutes(59));
  EXPECT_TRUE(asked_.empty());
  world_.RunFor(minutes(2));
  EXPECT_EQ(asked_.size(), 1u);
}

TEST_F(AutoCompactorTest, Stop_CountsAfterTenMinutes) {
  Start(hours(1));
  world_.RunFor(minutes(5));
  const int64_t last = revision();
  StopFor(hours(2));
  Start();
  world_.RunFor(minutes(9));
  EXPECT_TRUE(asked_.empty());
  world_.RunFor(minutes(2));
  EXPECT_NEAR(static_cast<double>(facts_.compact_revision), static_cast<double>(last), 1);
}

TEST_F(AutoCompactorTest, Stop_CountsAtOnce_InTheLibraryOrWhenSpaceIsShort) {
  for (bool* reason : {&facts_.is_embedded, &facts_.is_short_of_space}) {
    *reason = true;
    for (int hour = 0; hour < 300; ++hour) {
      Start(hours(24));
      world_.RunFor(seconds(1));
      EXPECT_GE(revision() - facts_.compact_revision, std::min<int64_t>(24 * 60, revision()));
      EXPECT_LE(revision() - facts_.compact_revision, 25 * 60);
      StopFor(hours(1) - seconds(1));
    }
    *reason = false;
  }
}

TEST_F(AutoCompactorTest, ShortRuns_OneWithAClockThatIsAhead_TheRetentionGoesOn) {
  facts_.is_embedded = true;
  for (int hour = 0; hour < 100; ++hour) {
    const hours ahead(hour == 3 ? 24 * 365 : 0);
    world_.StepWallClock(ahead);
    Start(hours(24));
    world_.RunFor(seconds(1));
    StopFor(hours(1) - seconds(1));
    world_.StepWallClock(-ahead);
  }
  EXPECT_GE(revision() - facts_.compact_revision, 24 * 60);
  EXPECT_LE(revision() - facts_.compact_revision, 26 * 60);
}

TEST_F(AutoCompactorTest, ShortRuns_OneWithAClockThatIsBehind_CostsNoHistory) {
  facts_.is_embedded = true;
  const int64_t compacted = facts_.compact_revision;
  for (int hour = 0; hour < 6; ++hour) {
    const hours behind(hour == 3 ? 48 : 0);
    world_.StepWallClock(-behind);
    Start(hours(24));
    world_.RunFor(seconds(1));
    StopFor(hours(1) - seconds(1));
    world_.StepWallClock(behind);
  }
  EXPECT_EQ(facts_.compact_revision, compacted);
}

TEST_F(AutoCompactorTest, ClockAheadAtStarts_IsSetInTime_CostsNoHistory) {
  Start(hours(1));
  world_.RunFor(minutes(5));
  world_.StepWallClock(hours(2));
  for (int start = 0; start < 3; ++start) {
    StopFor(seconds(1));
    world_.StepWallClock(hours(2));
    Start();
    world_.RunFor(minutes(9));
    world_.StepWallClock(-hours(2));
  }
  world_.StepWallClock(-hours(2));
  world_.RunFor(minutes(27));
  EXPECT_TRUE(asked_.empty());
  world_.RunFor(minutes(4));
  EXPECT_EQ(asked_.size(), 1u);
}

TEST_F(AutoCompactorTest, ClockAheadOfAnotherVoter_OnlyTheTimeOfRunningCounts) {
  Start(hours(1));
  world_.RunFor(minutes(20));
  StopFor(hours(2));
  facts_.clock_is_ahead = true;
  Start();
  world_.RunFor(minutes(39));
  EXPECT_TRUE(asked_.empty());
  world_.RunFor(minutes(4));
  EXPECT_EQ(asked_.size(), 1u);
}

TEST_F(AutoCompactorTest, ServerThatNeverRunsForTenMinutes_CountsItsRuns) {
  for (int run = 0; run < 100; ++run) {
    Start(hours(1));
    world_.RunFor(minutes(5));
    StopFor(minutes(5));
  }
  EXPECT_GE(revision() - facts_.compact_revision, 2 * 60);
  EXPECT_LE(revision() - facts_.compact_revision, 3 * 60);
}

TEST_F(AutoCompactorTest, RetentionIsLeftOut_AllStays_UntilSpaceIsShort) {
  Start(hours(2));
  for (int start = 0; start < 3; ++start) {
    Start(base::Nanos(0));
    world_.RunFor(hours(1));
  }
  EXPECT_TRUE(asked_.empty());
  FillSpace();
  facts_.compacts_for_space = false;
  world_.RunFor(minutes(5));
  EXPECT_TRUE(asked_.empty());
  facts_.compacts_for_space = true;
  world_.RunFor(minutes(5));
  EXPECT_NEAR(static_cast<double>(revision() - facts_.compact_revision), 121, 1);
}

TEST_F(AutoCompactorTest, Revision_KeepsThatMany) {
  facts_.stated.revisions = 20;
  Start();
  world_.RunFor(minutes(19));
  ASSERT_EQ(asked_.size(), 0u);
  world_.RunFor(minutes(12));
  ASSERT_EQ(asked_.size(), 3u);
  EXPECT_EQ(asked_.back(), 31 - 20);
}

TEST_F(AutoCompactorTest, Revision_CountsThroughRestarts) {
  facts_.stated.revisions = 20;
  for (int i = 0; i < 20; ++i) {
    Start();
    world_.RunFor(minutes(3));
  }
  EXPECT_GE(revision() - facts_.compact_revision, 20);
  EXPECT_LE(revision() - facts_.compact_revision, 25);
}

TEST_F(AutoCompactorTest, BothKindsOfRetention_TheLongerOneCounts) {
  facts_.stated.revisions = 90;
  Start(minutes(30));
  world_.RunFor(hours(5));
  EXPECT_GE(revision() - asked_.back(), 90);
  facts_.stated.revisions = 1;
  world_.RunFor(hours(1));
  EXPECT_GE(revision() - asked_.back(), 30);
  EXPECT_LE(revision() - asked_.back(), 61);
}

TEST_F(AutoCompactorTest, OnlyTheLeaderCompacts_AndNoOneAfterStop) {
  facts_.role = Role::kFollower;
  facts_.stated.revisions = 1;
  Start();
  world_.RunFor(hours(1));
  EXPECT_TRUE(asked_.empty());
  facts_.role = Role::kLeader;
  world_.RunFor(minutes(2));
  EXPECT_EQ(asked_.size(), 1u);
  compactor_->Stop();
  world_.RunFor(hours(1));
  EXPECT_EQ(asked_.size(), 1u);
}

TEST_F(AutoCompactorTest, Follower_CompactsOnlyWhatIsOverdue) {
  facts_.role = Role::kFollower;
  Start(hours(24));
  for (int hour = 0; hour < 48; ++hour) {
    facts_.compact_revision = std::max<int64_t>(revision() - 24 * 60, -1);
    world_.RunFor(hours(1));
  }
  EXPECT_TRUE(asked_.empty());
  world_.RunFor(hours(2));
  ASSERT_EQ(asked_.size(), 1u);
  EXPECT_GE(revision() - asked_.back(), 24 * 60);
}

TEST_F(AutoCompactorTest, WithoutSpace_KeepsTenMinutes_AlsoThroughRestarts) {
  Start();
  world_.RunFor(minutes(5));
  FillSpace();
  for (int i = 0; i < 9; ++i) {
    Start();
    world_.RunFor(seconds(100));
  }
  EXPECT_NEAR(static_cast<double>(revision() - facts_.compact_revision), 11, 1);
}

TEST_F(AutoCompactorTest, WithoutSpace_KeepsTheRetention) {
  FillSpace();
  Start(hours(2));
  world_.RunFor(minutes(119));
  EXPECT_TRUE(asked_.empty());
  world_.RunFor(minutes(31));
  EXPECT_NEAR(static_cast<double>(revision() - facts_.compact_revision), 121, 1);
}

TEST_F(AutoCompactorTest, WithoutRetention_KeepsAll) {
  Start();
  world_.RunFor(hours(5));
  EXPECT_TRUE(asked_.empty());
}

TEST_F(AutoCompactorTest, CompactedBySomebodyElse_CountsAsDone) {
  Start(hours(1));
  answer_ = Error::kCompacted;
  world_.RunFor(hours(1) + minutes(50));
  EXPECT_EQ(asked_.size(), 1u);
}

struct SetClock : base::Clock {
  base::Nanos Monotonic() const override { return monotonic; }
  base::Nanos Wall() const override { return wall; }
  base::Nanos monotonic = hours(1), wall = hours(1);
};

TEST(RevisionTimes, WrongWallClock_AgesNoSample) {
  SetClock clock;
  RevisionTimes times(clock, "");
  times.CountStops(true);
  EXPECT_TRUE(times.Record(7, hours(1), {}));
  EXPECT_FALSE(times.Record(7, hours(1), {})) << "an idle member writes nothing";
  clock.wall += hours(1000);
  EXPECT_TRUE(times.Record(7, hours(1), {}));
  EXPECT_EQ(times.Before(hours(1)), 0);
  const std::string file = times.Encode();
  clock.wall += minutes(30);
  RevisionTimes later(clock, file);
  for (const base::Nanos jump : {hours(0), hours(1000)}) {
    clock.wall += jump;
    later.CountStops(true);
    EXPECT_EQ(later.Before(minutes(30)), 7);
    EXPECT_EQ(later.Before(minutes(31)), 0);
  }

  RevisionTimes ahead(clock, file);
  ahead.CountStops(true);
  clock.wall -= hours(1000);
  ahead.CountStops(true);
  EXPECT_EQ(ahead.Before(hours(1)), 0);
  clock.wall -= hours(5);
  ahead.CountStops(true);
  EXPECT_EQ(ahead.Before(seconds(1)), 0) << "from the future";
}

TEST(RevisionTimes, FullFileOfKvd08_IsReadAndWrittenAgain) {
  std::string file(16, '\0');
  base::StoreBigEndian32(&file[4], 1);
  for (uint64_t revision = 1; revision <= 255; ++revision) {
    base::AppendBigEndian64(file, revision * 1'000'000'000);
    base::AppendBigEndian64(file, revision);
  }
  base::StoreBigEndian32(file.data(), base::Crc32c(0, std::string_view(file).substr(4)));
  SetClock clock;
  clock.wall = seconds(300);
  for (const KeyRetention saved : {KeyRetention(), KeyRetention{hours(1), 5}}) {
    RevisionTimes times(clock, file);
    EXPECT_EQ(times.retention(), saved);
    EXPECT_EQ(times.Before(seconds(100)), 0);
    times.CountStops(true);
    EXPECT_EQ(times.Before(seconds(100)), 200);
    EXPECT_EQ(times.Record(255, hours(1), {hours(1), 5}), !saved.is_set());
    file = times.Encode();
  }
}

}  // namespace
}  // namespace kvd::server
