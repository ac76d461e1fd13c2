// Several histories of one cluster ID on one target, and the revision with which a restore begins the next one.
#include "server/archive/epochs.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "archiver_fixture.h"
#include "server/recovery/replay/recovery_plan.h"
#include "server/recovery/replay/restored_revision.h"

namespace kvd::server::archive {
namespace {

using std::chrono::hours;
using std::chrono::minutes;
using std::chrono::seconds;
using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

constexpr uint64_t kLateMember = 3;

class ArchiveEpochsTest : public ArchiverTest {
 protected:
  // The leader of a history that begins at this revision, and has five entries of its own.
  Member& Begin(uint64_t epoch, int64_t revision = 0, base::Nanos mark_interval = seconds(1)) {
    members_.push_back(std::make_unique<Member>(*this, members_.size() + 1, mark_interval));
    Member& member = *members_.back();
    member.log.state.epoch = epoch;
    member.log.state.restored_to = revision;
    member.log.Write(5, "of " + std::to_string(members_.size()));
    member.archiver.Start();
    return member;
  }
  void Run(const std::vector<Member*>& members, int duration_seconds) {
    for (int i = 0; i < duration_seconds; ++i) {
      for (Member* member : members) member->log.Write(1);
      scheduler_.RunFor(seconds(1));
    }
  }
  void End(Member& member) {
    member.archiver.Stop(base::Nanos(0));
    scheduler_.RunFor(seconds(1));
  }
  WallTime Time() { return ToWallTime(scheduler_.clock().Wall()); }
  std::vector<uint64_t> Histories() {
    std::vector<uint64_t> ids;
    for (const Timeline& timeline : Timelines()) ids.push_back(timeline.epoch);
    return ids;
  }

  absl::StatusOr<RecoveryPlan> Plan(const Wanted& wanted = {}) {
    return RecoveryPlanner(*reader_).Plan(wanted);
  }
  // The history from which a restore comes.
  std::string Source(const Wanted& wanted = {}) {
    const absl::StatusOr<RecoveryPlan> plan = Plan(wanted);
    return plan.ok() ? ShownEpoch(plan->epoch) : std::string(plan.status().message());
  }
  RaiseChoice Choose(int64_t revision, uint64_t member = 1, std::optional<int64_t> given = std::nullopt) {
    RecoveryPlanner planner(*reader_);
    const auto sleep = [this](base::Nanos time) {
      scheduler_.RunFor(time);
      return absl::OkStatus();
    };
    return ChooseRaise(planner, revision, FindAwaitingCluster(planner, 7, member, sleep).value(), given)
        .value();
  }
  int64_t Restored(int64_t revision, uint64_t member = 1) {
    return revision + Choose(revision, member).raise;
  }

 private:
  const std::unique_ptr<Target> reader_ = MakeFileTarget(fs_, "/backup", 0, 99);
  std::vector<std::unique_ptr<Member>> members_;
};

TEST_F(ArchiveEpochsTest, Successor_IsRestoredWithoutAFlag) {
  Member& first = Begin(1);
  Run({&first}, 30);
  const WallTime before = Time();
  End(first);
  Member& second = Begin(2, kRaiseStep);
  Run({&second}, 30);
  EXPECT_EQ(Source(), "2");
  EXPECT_EQ(Source({before, std::nullopt, ""}), "1");
  EXPECT_EQ(Source({std::nullopt, 20, ""}), "1");
}

TEST_F(ArchiveEpochsTest, SupersededHistory_IsNoRival_UnlessItOutlastsItsSuccessor) {
  Member& cut_off = Begin(1);
  Run({&cut_off}, 30);
  Member& successor = Begin(2, kRaiseStep);
  successor.log.state.superseded = {1};
  Run({&cut_off, &successor}, 30);
  End(cut_off);
  Member& booted = Begin(1);
  Run({&booted, &successor}, 30);
  End(booted);
  Run({&successor}, 30);
  ASSERT_THAT(Histories(), ElementsAre(1, 2, 1));
  EXPECT_EQ(Source(), "2");
  EXPECT_EQ(Source({std::nullopt, 20, ""}), "1");
  End(successor);
  Run({&Begin(1)}, 30);
  EXPECT_THAT(Source(), HasSubstr("at the same time"));
}

TEST_F(ArchiveEpochsTest, OfTwoRecoveries_TheLaterOneIsRestored) {
  Member& earlier = Begin(2, kRaiseStep);
  Member& later = Begin(3, 2 * kRaiseStep);
  for (Member* member : {&earlier, &later}) member->log.state.superseded = {1};
  earlier.log.state.recovered_at = kRaiseStep;
  Run({&earlier, &later}, 30);
  End(earlier);
  Run({&later}, 30);
  EXPECT_THAT(Source(), HasSubstr("at the same time")) << "a trial restore inherits the superseded histories";
  later.log.state.recovered_at = 2 * kRaiseStep;
  Run({&later}, 30);
  EXPECT_EQ(Source(), "3");
}

TEST(ArchiveClusters, SeveralIds_AreOneCluster_OnlyAfterARestore) {
  const auto timeline = [](uint64_t cluster, WallTime begun, int64_t restored_to) {
    Timeline made;
    made.name = {begun, cluster};
    made.writer.restored_to = restored_to;
    made.newest = Mark{9, restored_to + 9, begun + 100};
    return made;
  };
  const Timeline first = timeline(1, 0, 0), beside = timeline(3, 50, 0), empty = timeline(3, 200, 0);
  const Timeline restored = timeline(2, 400, kRaiseStep + 5);
  EXPECT_TRUE(AreOfOneCluster({&first, &restored}));
  EXPECT_TRUE(AreOfOneCluster({&first, &empty, &restored}));
  EXPECT_FALSE(AreOfOneCluster({&first, &empty}));
  EXPECT_FALSE(AreOfOneCluster({&first, &beside, &restored}));
}

TEST_F(ArchiveEpochsTest, Trial_MakesEveryLaterPointAChoice) {
  Member& real = Begin(1);
  Run({&real}, 30);
  const WallTime before = Time() - 5000;
  Member& trial = Begin(2, kRaiseStep);
  Run({&real, &trial}, 15);
  End(trial);
  Run({&real}, 200);
  const std::vector<Timeline> timelines = Timelines();
  ASSERT_THAT(Histories(), ElementsAre(1, 2)) << "the real cluster stays in its timeline";
  const auto asks = AllOf(HasSubstr("--timeline " + timelines[0].directory() + " (history 1, "),
                          HasSubstr("--timeline " + timelines[1].directory() + " (history 2, "));
  EXPECT_THAT(Source(), asks);
  EXPECT_THAT(Source({Time() - 20'000, std::nullopt, ""}), asks);
  EXPECT_THAT(Source({std::nullopt, 100, ""}), asks);
  EXPECT_EQ(Source({before, std::nullopt, ""}), "1");
  EXPECT_EQ(Source({std::nullopt, std::nullopt, timelines[0].directory()}), "1");
  EXPECT_THAT(timelines[0].rivals, ElementsAre(timelines[1].directory()));
  EXPECT_THAT(timelines[1].rivals, ElementsAre(timelines[0].directory()));
  EXPECT_TRUE(real.archiver.restorable());
  EXPECT_LE(real.archiver.age(), seconds(11));
  EXPECT_EQ(real.log.images, 1);

  ASSERT_TRUE(fs_.RemoveAll("/backup/" + timelines[1].directory()).ok());
  EXPECT_EQ(Source(), "1") << "the operator has removed the trial's timeline";
  Run({&real}, 200);
  EXPECT_EQ(real.archiver.breaks(), 0);
  EXPECT_GT(Restored(10), kRaiseStep + 100);
}

TEST_F(ArchiveEpochsTest, SuccessorOfTwoRivals_IsRestoredWithoutAFlag) {
  Member& one = Begin(1);
  Member& twin = Begin(2);
  Run({&one, &twin}, 30);
  EXPECT_THAT(Source(), HasSubstr("at the same time"));
  End(one);
  End(twin);
  Run({&Begin(3, kRaiseStep)}, 30);
  EXPECT_EQ(Source(), "3");
}

TEST_F(ArchiveEpochsTest, TrialWhileTheClusterIsDown_IsARivalOnceTheClusterReturns) {
  Member& real = Begin(1);
  Run({&real}, 30);
  real.log.leads = false;
  Member& trial = Begin(2, kRaiseStep);
  Run({&trial}, 30);
  End(trial);
  real.log.leads = true;
  Run({&real}, 30);
  EXPECT_THAT(Histories(), ElementsAre(1, 2));
  EXPECT_THAT(Source(), HasSubstr("at the same time"));
}

TEST_F(ArchiveEpochsTest, OverlappingTimelinesWithoutHistory_AreAChoice) {
  Member& real = Begin(0);
  Run({&real}, 30);
  Member& trial = Begin(0, kRaiseStep);
  Run({&real, &trial}, 30);
  EXPECT_THAT(Source(), AllOf(HasSubstr("at the same time"), HasSubstr("history unknown")));
}

TEST_F(ArchiveEpochsTest, Follower_BesideATwin_ReportsTheAgeOfItsOwnHistory) {
  Member& leader = Begin(1);
  Member& follower = Begin(1);
  follower.log.leads = false;
  Run({&leader}, 30);
  Member& twin = Begin(2);
  leader.log.leads = false;
  Run({&twin}, 100);
  EXPECT_GE(follower.archiver.age(), seconds(100));
  EXPECT_LE(twin.archiver.age(), seconds(11));
}

TEST_F(ArchiveEpochsTest, RestoredMember_BeforeItsFirstElection_VouchesForNothing) {
  Member& other = Begin(1);
  Member& restored = Begin(0, kRaiseStep);
  restored.log.leads = false;
  Run({&other}, 30);
  EXPECT_FALSE(restored.archiver.restorable());
  EXPECT_GE(restored.archiver.age(), seconds(30));
  End(other);
  restored.log.state.epoch = 2;
  restored.log.leads = true;
  Run({&restored}, 30);
  EXPECT_TRUE(restored.archiver.restorable());
  EXPECT_EQ(restored.archiver.breaks(), 0);
}

TEST_F(ArchiveEpochsTest, FullTarget_GetsOneTimeline_AndLaterItsHistory) {
  fs_.SetFaultHook([](base::MemFileSystem::Op op, const std::string&) {
    return op == base::MemFileSystem::Op::kWrite ? absl::ResourceExhaustedError("full") : absl::OkStatus();
  });
  Member& leader = Begin(1);
  Run({&leader}, 60);
  fs_.SetFaultHook(nullptr);
  Run({&leader}, 20);
  EXPECT_THAT(Histories(), ElementsAre(1));
}

TEST_F(ArchiveEpochsTest, IdThatComesLate_NamesTheSameTimeline) {
  Member& upgraded = Begin(0);
  Run({&upgraded}, 30);
  EXPECT_EQ(Source(), "unknown");
  upgraded.log.state.epoch = 1;
  Run({&upgraded}, 30);
  EXPECT_THAT(Histories(), ElementsAre(1));
  EXPECT_EQ(Source(), "1");
  EXPECT_EQ(upgraded.log.images, 1);
}

TEST_F(ArchiveEpochsTest, NewIdWithTheSameLog_BeginsATimeline) {
  Member& forced = Begin(1);
  Run({&forced}, 30);
  forced.log.state.epoch = 2;
  Run({&forced}, 30);
  EXPECT_THAT(Histories(), ElementsAre(1, 2));
  EXPECT_EQ(Source(), "2");
}

TEST_F(ArchiveEpochsTest, Retention_LeavesARivalAlone_AlsoWhenItIsSilent) {
  Member& earlier = Begin(1, 5 * kRaiseStep);
  Run({&earlier}, 2);
  End(earlier);
  Member& real = Begin(1, 5 * kRaiseStep, minutes(30));
  Begin(2, 0, minutes(30));
  // The real cluster's own retention would remove its first timeline.
  fs_.SetFaultHook([&real](base::MemFileSystem::Op op, const std::string&) {
    const bool refused = op == base::MemFileSystem::Op::kRemove && real.executor->IsCurrent();
    return refused ? absl::PermissionDeniedError("locked") : absl::OkStatus();
  });
  scheduler_.RunFor(hours(24 * 8));
  EXPECT_THAT(Timelines(), SizeIs(3));
  End(real);
  scheduler_.RunFor(hours(24 * 8));
  EXPECT_THAT(Histories(), ElementsAre(1, 1, 2));
}

TEST_F(ArchiveEpochsTest, Retention_OfARehearsal_LeavesTheRealClusterAlone_HoweverLongThatIsDown) {
  Member& real = Begin(1);
  Run({&real}, 30);
  Member rehearsal(*this, 9, minutes(1), "", /*retention=*/hours(1));
  rehearsal.log.state.epoch = 2;
  rehearsal.log.state.superseded = {1};
  rehearsal.archiver.Start();
  Run({&real, &rehearsal}, 150);
  End(real);
  scheduler_.RunFor(hours(26));
  EXPECT_THAT(Histories(), ElementsAre(1, 2));
  End(rehearsal);
}

TEST_F(ArchiveEpochsTest, Retention_RemembersTheRevisionOfARemovedHistory) {
  Member& earlier = Begin(1, 5 * kRaiseStep);
  Run({&earlier}, 2);
  End(earlier);
  const int64_t restored = Restored(3);
  Begin(2, 0, minutes(30));
  scheduler_.RunFor(hours(24 * 8));
  EXPECT_THAT(Histories(), ElementsAre(2));
  EXPECT_EQ(Restored(3), restored);
  EXPECT_GT(restored, 5 * kRaiseStep + 5);
}

TEST_F(ArchiveEpochsTest, Retention_LateRestore_KeepsAllOfTheOldHistoryForAWholeRetention) {
  for (int timeline = 0; timeline < 2; ++timeline) {
    Member& lost = Begin(1);
    Run({&lost}, 20);
    End(lost);
  }
  scheduler_.RunFor(hours(24 * 30));
  Begin(2, kRaiseStep, minutes(30));
  scheduler_.RunFor(hours(24 * 7 - 1));
  EXPECT_THAT(Histories(), ElementsAre(1, 1, 2));
  scheduler_.RunFor(hours(4));
  EXPECT_THAT(Histories(), ElementsAre(2));
}

TEST_F(ArchiveEpochsTest, Restores_ToAnyPoint_NeverRepeatARevision) {
  int64_t first = 0;
  for (uint64_t epoch = 1; epoch <= 5; ++epoch) {
    Member& cluster = Begin(epoch, first);
    Run({&cluster}, 20);
    const int64_t point = epoch % 2 == 0 ? 10 : first + 10;
    const int64_t while_it_runs = Restored(point);
    Run({&cluster}, 20);
    End(cluster);
    EXPECT_EQ(Restored(point), while_it_runs);
    EXPECT_GT(while_it_runs, first + 45);
    first = while_it_runs;
  }
}

TEST_F(ArchiveEpochsTest, RestoredCluster_WhoseFilesAreLost_StillCounts) {
  Member& old = Begin(1);
  Run({&old}, 20);
  End(old);
  Member& restored = Begin(2, kRaiseStep + 20);
  Run({&restored}, 2);
  End(restored);
  ASSERT_TRUE(fs_.RemoveAll("/backup/" + Timelines().back().directory()).ok());
  EXPECT_EQ(Restored(10), 2 * kRaiseStep + 10);
}

TEST_F(ArchiveEpochsTest, RestoredCluster_ThatStopsAtOnce_Counts) {
  Member& old = Begin(1);
  Run({&old}, 20);
  End(old);
  End(Begin(2, kRaiseStep + 20));
  EXPECT_EQ(Restored(10), 2 * kRaiseStep + 10);
}

TEST_F(ArchiveEpochsTest, LateMember_GetsTheRevisionOfTheRunningOnes_ButOnlyThen) {
  Member& old = Begin(1);
  Run({&old}, 20);
  End(old);
  const int64_t first = Restored(10);
  Member& restored = Begin(2, first);
  restored.log.state.absent = {kLateMember};
  Run({&restored}, 20);
  EXPECT_EQ(Restored(10, kLateMember), first);
  EXPECT_FALSE(Choose(10, kLateMember, kRaiseStep).repeats);
  EXPECT_EQ(Restored(10), first + kRaiseStep) << "a member that has run";
  EXPECT_EQ(Restored(9, kLateMember), first + kRaiseStep - 1) << "another point";

  restored.log.leads = false;
  EXPECT_EQ(Restored(10, kLateMember), first + kRaiseStep) << "all members are restored again";
  restored.log.leads = true;
  restored.log.state.absent.clear();
  Run({&restored}, 2);
  EXPECT_THAT(Timelines().back().writer.absent, IsEmpty());
  EXPECT_EQ(Restored(10, kLateMember), first + kRaiseStep) << "it has started";
}

TEST_F(ArchiveEpochsTest, LateMember_JoinsTheRestoreOfAStoreWithoutAWrite) {
  Member& restored = Begin(2, kRaiseStep);
  restored.log.state.absent = {kLateMember};
  Run({&restored}, 20);
  EXPECT_TRUE(Choose(1, kLateMember).joins);
  EXPECT_EQ(Choose(1, kLateMember).raise, kRaiseStep);
}

TEST_F(ArchiveEpochsTest, GivenRaise_IsKept_AndARepetitionIsFound) {
  Member& cluster = Begin(1);
  Run({&cluster}, 20);
  End(cluster);
  EXPECT_EQ(Choose(10, 1, 14).raise, 14);
  EXPECT_TRUE(Choose(10, 1, 14).repeats);
  EXPECT_FALSE(Choose(10, 1, 15).repeats);
  EXPECT_FALSE(Choose(25, 1, 0).repeats);
}

TEST(RestoredRevision, Raise_LeavesHalfAStep_AndFailsAtTheEndOfTheNumbers) {
  EXPECT_EQ(RaiseBeyond(100, 0).value(), kRaiseStep);
  EXPECT_EQ(RaiseBeyond(100, 99 + kRaiseStep / 2).value(), kRaiseStep);
  EXPECT_EQ(RaiseBeyond(100, 100 + kRaiseStep / 2).value(), 2 * kRaiseStep);
  EXPECT_TRUE(absl::IsOutOfRange(RaiseBeyond(100, INT64_MAX).status()));
}

TEST(RestoredRevision, RaiseByClock_LeadsBeyondEveryEarlierOne) {
  constexpr WallTime kNow = 1'800'000'000'000;
  const int64_t first = 500 + RaiseByClock(500, 0, kNow).value();
  EXPECT_GT(7 + RaiseByClock(7, 0, kNow + 3000).value(), first + 100'000);
  EXPECT_GT(RaiseByClock(first, 0, kNow).value(), kRaiseStep);
  EXPECT_GT(7 + RaiseByClock(7, first, /*now=*/0).value(), first);
}

TEST(RestoredRevision, RaiseByClock_WithAnyClock_HasAtMost14Digits) {
  for (WallTime now = 0; now < 9'000'000'000'000; now += 10'000'000'000)
    EXPECT_LT(7 + RaiseByClock(7, 7, now).value(), 100'000'000'000'000) << now;
}

TEST(RestoredRevision, RaiseByClock_AfterAFailoverOfKvd040_StillGoesUp) {
  constexpr int64_t kRevision = 1'798'720'278'356'151;
  constexpr WallTime kNow = 1'800'000'000'000;
  EXPECT_GT(7 + RaiseByClock(7, kRevision, /*now=*/0).value(), kRevision);
  EXPECT_GT(RaiseByClock(kRevision, 0, kNow + 1000).value(), RaiseByClock(kRevision, 0, kNow).value());
}

}  // namespace
}  // namespace kvd::server::archive
