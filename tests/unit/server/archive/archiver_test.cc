// The archiver with a log and a target in memory, in simulated time.
#include "server/archive/archiver.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "archiver_fixture.h"
#include "server/archive/files.h"
#include "server/recovery/replay/recovery_plan.h"
#include "server/requests/log_entry.h"

namespace kvd::server::archive {
namespace {

using std::chrono::minutes;
using std::chrono::seconds;
using ::testing::SizeIs;

TEST_F(ArchiverTest, Login_IsArchivedWithoutItsToken_AndTheNextLeaderContinuesAfterIt) {
  std::string name;
  AppendBytesField(name, 1, "root");
  std::string login = name;
  AppendBytesField(login, 3, "secret");
  for (const int leader : {1, 2}) {
    Member member(*this, leader);
    member.log.Write(leader, EncodeLogEntry(9, RequestField::kAuthenticate, login));
    member.archiver.Start();
    scheduler_.RunFor(std::chrono::seconds(30));
  }
  const std::vector<Timeline> timelines = Timelines();
  ASSERT_EQ(timelines.size(), 1);
  ASSERT_EQ(timelines[0].segments.size(), 2);
  for (const SegmentName& file : timelines[0].segments) {
    const auto segment = ReadSegment(*MakeFileTarget(fs_, "/backup", 0, 99), timelines[0].directory(), file);
    EXPECT_EQ(segment.value().entries.at(0).data.view(),
              EncodeLogEntry(9, RequestField::kAuthenticate, name));
  }
}

TEST_F(ArchiverTest, Leader_WritesABaseAndAllEntriesBehindIt) {
  Member member(*this, 1);
  member.log.Write(5);
  member.archiver.Start();
  for (int i = 0; i < 30; ++i) {
    scheduler_.RunFor(seconds(1));
    member.log.Write(3);
  }
  scheduler_.RunFor(seconds(12));
  const std::vector<Timeline> timelines = Timelines();
  ASSERT_THAT(timelines, SizeIs(1));
  EXPECT_THAT(timelines[0].bases, SizeIs(1));
  const std::vector<Range> ranges = RestorableRanges(timelines[0]);
  ASSERT_THAT(ranges, SizeIs(1));
  EXPECT_EQ(ranges[0].first.index, 5);
  EXPECT_EQ(ranges[0].last.index, 95);
  EXPECT_EQ(ranges[0].last.revision, 95);
  EXPECT_LE(member.archiver.age(), seconds(11));
  EXPECT_EQ(member.log.keep_after, raft::Index(94));
}

TEST_F(ArchiverTest, MembersHaveDiffered_OneNewBaseFollows) {
  Member member(*this, 1);
  member.archiver.Start();
  for (const uint64_t differences : {0, 0, 1, 1}) {
    member.log.Write(5);
    member.log.differences_seen = differences;
    scheduler_.RunFor(minutes(1));
    EXPECT_EQ(member.log.images, 1 + differences);
  }
}

TEST_F(ArchiverTest, WithoutWrites_TheNewestMomentGoesOn) {
  Member member(*this, 1);
  member.log.Write(5);
  member.archiver.Start();
  for (int i = 0; i < 20; ++i) {
    scheduler_.RunFor(minutes(1));
    EXPECT_LE(member.archiver.age(), seconds(11));
  }
  const std::vector<Timeline> timelines = Timelines();
  ASSERT_THAT(timelines, SizeIs(1));
  EXPECT_THAT(timelines[0].segments, SizeIs(1));
  EXPECT_EQ(member.log.images, 1);
}

TEST_F(ArchiverTest, NewLeader_GoesOnWithTheTimeline) {
  Member first(*this, 1);
  Member second(*this, 2);
  second.log.leads = false;
  first.log.Write(50);
  first.archiver.Start();
  second.archiver.Start();
  scheduler_.RunFor(seconds(25));
  EXPECT_EQ(second.log.keep_after, raft::Index(49));
  EXPECT_LE(second.archiver.age(), seconds(21));
  first.log.Write(10);
  second.log.entries = first.log.entries;
  first.log.leads = false;
  second.log.leads = true;
  second.log.term = 2;
  second.log.first = 50;
  second.log.Write(10);
  scheduler_.RunFor(seconds(15));
  const std::vector<Timeline> timelines = Timelines();
  ASSERT_THAT(timelines, SizeIs(1));
  const std::vector<Range> ranges = RestorableRanges(timelines[0]);
  ASSERT_THAT(ranges, SizeIs(1));
  EXPECT_EQ(ranges[0].last.index, 70);
  EXPECT_EQ(second.log.images, 0);
}

TEST_F(ArchiverTest, TwoLeadersAtOnce_DoNoHarm) {
  Member first(*this, 1);
  Member second(*this, 2);
  first.log.Write(50);
  first.archiver.Start();
  scheduler_.RunFor(seconds(15));
  second.log.entries = first.log.entries;
  second.log.term = 2;
  second.archiver.Start();
  for (int i = 0; i < 30; ++i) {
    scheduler_.RunFor(seconds(1));
    second.log.Write(i);
    // The first one learns late what is committed.
    first.log.entries.assign(second.log.entries.begin(), second.log.entries.end() - i);
  }
  scheduler_.RunFor(seconds(15));
  const std::vector<Timeline> timelines = Timelines();
  ASSERT_THAT(timelines, SizeIs(1));
  const std::vector<Range> ranges = RestorableRanges(timelines[0]);
  ASSERT_THAT(ranges, SizeIs(1));
  EXPECT_EQ(ranges[0].last.index, second.log.entries.size());
}

TEST_F(ArchiverTest, RestoredCluster_BeginsANewTimeline) {
  {
    Member old(*this, 1);
    old.log.Write(50);
    old.archiver.Start();
    scheduler_.RunFor(seconds(15));
  }
  // Its log has other entries under the same numbers, and then a shorter one.
  Member same_length(*this, 2);
  same_length.log.Write(60, "other");
  same_length.archiver.Start();
  scheduler_.RunFor(seconds(15));
  EXPECT_THAT(Timelines(), SizeIs(2));
  same_length.log.leads = false;
  Member shorter(*this, 3);
  shorter.log.Write(10, "third");
  shorter.archiver.Start();
  scheduler_.RunFor(seconds(15));
  EXPECT_THAT(Timelines(), SizeIs(3));
}

// The clock of an earlier leader may have been ahead. A restore must not take its timeline for the newest.
TEST_F(ArchiverTest, NewTimeline_FollowsOneThatBeganInTheFuture) {
  {
    Member old(*this, 1);
    old.log.Write(50);
    old.archiver.Start();
    scheduler_.RunFor(seconds(15));
  }
  ASSERT_THAT(Timelines(), SizeIs(1));
  const TimelineName begun = Timelines()[0].name;
  TimelineName ahead = begun;
  ahead.begun += int64_t{24} * 3600 * 1000;
  ASSERT_TRUE(fs_.Rename("/backup/" + begun.ToString(), "/backup/" + ahead.ToString()).ok());

  for (uint64_t seed : {2, 3}) {
    Member restored(*this, seed);
    restored.log.Write(static_cast<int>(10 * seed), "restored " + std::to_string(seed));
    restored.archiver.Start();
    scheduler_.RunFor(seconds(15));
    EXPECT_THAT(Timelines(), SizeIs(seed));
    const auto target = MakeFileTarget(fs_, "/backup", 0, 99);
    const absl::StatusOr<RecoveryPlan> plan = RecoveryPlanner(*target).Plan({});
    ASSERT_TRUE(plan.ok()) << plan.status();
    EXPECT_EQ(plan->last, 10 * seed);
    Wanted moment;
    moment.time = plan->time;
    const absl::StatusOr<RecoveryPlan> at_time = RecoveryPlanner(*target).Plan(moment);
    ASSERT_TRUE(at_time.ok()) << at_time.status();
    EXPECT_EQ(at_time->last, 10 * seed);
  }
}

TEST_F(ArchiverTest, AfterAnOrderlyRestart_TheTimelineGoesOn) {
  Member before(*this, 1);
  before.log.Write(50);
  before.archiver.Start();
  scheduler_.RunFor(seconds(15));
  before.log.leads = false;
  // The new process finds no entry that it has to apply again.
  Member after(*this, 2);
  after.log.entries = before.log.entries;
  after.log.at_start = {50, 50};
  after.log.first = 51;
  after.log.Write(5);
  after.archiver.Start();
  scheduler_.RunFor(seconds(15));
  EXPECT_THAT(Timelines(), SizeIs(1));
  EXPECT_EQ(after.log.images, 0);
}

TEST_F(ArchiverTest, FailingTarget_LosesNothing_WhileTheLogHasTheEntries) {
  Member member(*this, 1);
  member.log.Write(5);
  member.archiver.Start();
  scheduler_.RunFor(seconds(15));
  fs_.SetFaultHook([](base::MemFileSystem::Op op, const std::string& path) {
    if (op != base::MemFileSystem::Op::kWrite || !path.starts_with("/backup")) return absl::OkStatus();
    return absl::ResourceExhaustedError("full");
  });
  member.log.Write(500);
  scheduler_.RunFor(minutes(5));
  EXPECT_GE(member.archiver.age(), minutes(4));
  EXPECT_GT(member.archiver.failures(), 0);
  EXPECT_EQ(member.log.keep_after, raft::Index(4));
  fs_.SetFaultHook(nullptr);
  scheduler_.RunFor(seconds(30));
  EXPECT_LE(member.archiver.age(), seconds(11));
  const std::vector<Timeline> timelines = Timelines();
  ASSERT_THAT(timelines, SizeIs(1));
  EXPECT_EQ(RestorableRanges(timelines[0]).back().last.index, 505);

  // Now the log has to drop what the archive lacks.
  fs_.SetFaultHook([](base::MemFileSystem::Op op, const std::string& path) {
    return op == base::MemFileSystem::Op::kWrite && path.starts_with("/backup")
               ? absl::ResourceExhaustedError("full")
               : absl::OkStatus();
  });
  member.log.Write(500);
  scheduler_.RunFor(minutes(1));
  member.log.Write(500);
  member.log.first = 1501;
  fs_.SetFaultHook(nullptr);
  scheduler_.RunFor(minutes(1));
  EXPECT_THAT(Timelines(), SizeIs(2));
  EXPECT_LE(member.archiver.age(), seconds(11));
}

TEST_F(ArchiverTest, Stop_WritesTheLastEntries) {
  Member member(*this, 1);
  member.log.Write(5);
  member.archiver.Start();
  scheduler_.RunFor(seconds(15));
  member.log.Write(5);
  member.archiver.Stop(base::Nanos(0));
  scheduler_.RunFor(seconds(1));
  EXPECT_EQ(RestorableRanges(Timelines().at(0)).back().last.index, 10);
  EXPECT_EQ(member.log.images, 1);
}

TEST_F(ArchiverTest, Stop_RightAfterTheStart_WritesOnlyAMissingBase) {
  for (const int run : {1, 2}) {
    Member member(*this, static_cast<uint64_t>(run));
    member.log.Write(5 * run);
    member.archiver.Start();
    member.archiver.Stop(base::Nanos(0));
    scheduler_.RunFor(minutes(2));
    ASSERT_THAT(Timelines(), SizeIs(1));
    ASSERT_THAT(Timelines()[0].bases, SizeIs(1));
    EXPECT_EQ(RestorableRanges(Timelines()[0]).at(0).last.index, 5 * run);
  }
}

TEST_F(ArchiverTest, Retention_ClockJumpsAhead_KeepsTheFiles) {
  Member member(*this, 1, minutes(10));
  member.log.Write(5);
  member.archiver.Start();
  const WallTime first_hour = ToWallTime(scheduler_.clock().Wall() + minutes(60));
  for (int hour = 0; hour < 24 * 5; ++hour) {
    if (hour == 24 * 3) scheduler_.StepWallClock(std::chrono::days(365));
    member.log.Write(1);
    scheduler_.RunFor(minutes(60));
  }
  EXPECT_LE(RestorableRanges(Timelines().at(0)).at(0).first.time, first_hour);
}

TEST_F(ArchiverTest, Retention_KeepsEveryMomentWithinIt) {
  Member member(*this, 1, minutes(10));
  member.log.Write(5);
  member.archiver.Start();
  const WallTime start = ToWallTime(scheduler_.clock().Wall());
  constexpr WallTime kDay = 86'400'000;
  for (int hour = 0; hour < 24 * 10; ++hour) {
    member.log.Write(1);
    scheduler_.RunFor(minutes(60));
  }
  const std::vector<Timeline> timelines = Timelines();
  ASSERT_THAT(timelines, SizeIs(1));
  const std::vector<Range> ranges = RestorableRanges(timelines[0]);
  ASSERT_THAT(ranges, SizeIs(1));
  EXPECT_LE(ranges[0].first.time, start + 3 * kDay);
  EXPECT_GE(ranges[0].first.time, start + kDay);
  EXPECT_LE(timelines[0].bases.size(), 9);
  EXPECT_LE(timelines[0].segments.size(), 24 * 9);
}

}  // namespace
}  // namespace kvd::server::archive
