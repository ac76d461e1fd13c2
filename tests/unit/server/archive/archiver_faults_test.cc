// What the archiver, its numbers and a restore make of a target that loses or damages files, and of lost
// leaders.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "archiver_fixture.h"
#include "server/archive/files.h"
#include "server/recovery/replay/recovery_plan.h"

namespace kvd::server::archive {
namespace {

using std::chrono::hours;
using std::chrono::minutes;
using std::chrono::seconds;
using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;
using FileOp = base::MemFileSystem::Op;

class ArchiveFaultsTest : public ArchiverTest {
 protected:
  // One write a second, which all of the members apply.
  void Work(const std::vector<Member*>& members, int duration_seconds) {
    for (int i = 0; i < duration_seconds; ++i) {
      for (Member* member : members) member->log.Write(1);
      scheduler_.RunFor(seconds(1));
    }
  }
  // The paths of the last timeline's files with this prefix.
  std::vector<std::string> Paths(const std::string& prefix) {
    const std::string directory = "/backup/" + Timelines().back().directory();
    const std::vector<std::string> names = fs_.List(directory).value();
    std::vector<std::string> paths;
    for (const std::string& name : names) {
      if (name.starts_with(prefix)) paths.push_back(base::JoinPath(directory, name));
    }
    return paths;
  }
  void Remove(const std::string& path) { ASSERT_TRUE(fs_.RemoveAll(path).ok()); }
  void FlipBit(const std::string& path) {
    std::string bytes = base::ReadFile(fs_, path).value();
    bytes[bytes.size() / 2] ^= 1;
    ASSERT_TRUE(base::WriteFileAtomically(fs_, path, bytes).ok());
  }
  void RefuseWrites(bool refuse) {
    fs_.SetFaultHook([refuse](FileOp op, const std::string&) {
      return refuse && op == FileOp::kWrite ? absl::ResourceExhaustedError("full") : absl::OkStatus();
    });
  }
  WallTime WallNow() { return ToWallTime(scheduler_.clock().Wall()); }

  // The last entry of a restore that reads all files of its plan.
  absl::StatusOr<uint64_t> Restore(const Wanted& wanted = {}) {
    const auto target = MakeFileTarget(fs_, "/backup", 0, 99);
    RecoveryPlanner planner(*target);
    while (true) {
      const absl::StatusOr<RecoveryPlan> plan = planner.Plan(wanted);
      if (!plan.ok()) return plan.status();
      const size_t damaged = planner.damage().size();
      planner.NoteRead(plan->directory, plan->base.ToString(),
                       ReadBase(*target, plan->directory, plan->base, [](auto) { return absl::OkStatus(); }));
      for (const SegmentName& name : plan->segments) {
        planner.NoteRead(plan->directory, name.ToString(),
                         ReadSegment(*target, plan->directory, name).status());
      }
      if (planner.damage().size() == damaged) return uint64_t{plan->last};
    }
  }
  static Wanted At(WallTime time) { return {time, std::nullopt, ""}; }
  std::string Refusal(const Wanted& wanted = {}) { return std::string(Restore(wanted).status().message()); }
};

enum class Loss { kAll, kBase, kMiddleSegment, kLastSegments, kDamagedBase, kDamagedSegment };

class ArchiveLossTest : public ArchiveFaultsTest, public ::testing::WithParamInterface<Loss> {
 protected:
  void Lose() {
    const std::vector<std::string> segments = Paths("log-");
    switch (GetParam()) {
      case Loss::kAll:
        return Remove("/backup/" + Timelines().back().directory());
      case Loss::kBase:
        return Remove(Paths("base-").at(0));
      case Loss::kMiddleSegment:
        return Remove(segments.at(3));
      case Loss::kLastSegments:
        Remove(segments.back());
        return Remove(segments.at(segments.size() - 2));
      case Loss::kDamagedBase:
        return FlipBit(Paths("base-").at(0));
      case Loss::kDamagedSegment:
        return FlipBit(segments.at(3));
    }
  }
};
INSTANTIATE_TEST_SUITE_P(All, ArchiveLossTest,
                         ::testing::Values(Loss::kAll, Loss::kBase, Loss::kMiddleSegment, Loss::kLastSegments,
                                           Loss::kDamagedBase, Loss::kDamagedSegment));

TEST_P(ArchiveLossTest, Restore_Fails_UntilTheLeaderHasWrittenOneNewBase) {
  Member leader(*this, 1), follower(*this, 2);
  follower.log.leads = false;
  leader.archiver.Start();
  follower.archiver.Start();
  Work({&leader, &follower}, 100);
  EXPECT_EQ(leader.archiver.breaks(), 0);
  Lose();
  EXPECT_FALSE(Restore().ok());
  Work({&leader, &follower}, 100);
  scheduler_.RunFor(seconds(25));
  EXPECT_EQ(Restore().value_or(0), 200) << Refusal();
  EXPECT_EQ(leader.log.images, 2);
  EXPECT_EQ(leader.log.store_hashes, 2);
  EXPECT_EQ(leader.archiver.breaks(), 1);
  for (const Member* member : {&leader, &follower}) {
    EXPECT_TRUE(member->archiver.restorable());
    EXPECT_LE(member->archiver.age(), seconds(21));
  }
}

TEST_P(ArchiveLossTest, ThatALeaderCouldNotRepair_IsRepairedByTheNextOneThatStopsAtOnce) {
  Member first(*this, 1), next(*this, 2);
  first.archiver.Start();
  Work({&first, &next}, 100);
  first.log.while_reading = [&first, this] {
    first.log.leads = false;
    RefuseWrites(true);
  };
  Lose();
  Work({&first, &next}, 100);
  ASSERT_FALSE(Restore().ok());
  RefuseWrites(false);
  next.archiver.Start();
  next.archiver.Stop(base::Nanos(0));
  scheduler_.RunFor(seconds(1));
  EXPECT_EQ(Restore().value_or(0), 200) << Refusal();
}

TEST_P(ArchiveLossTest, WithoutWrites_IsRepairedToo) {
  Member leader(*this, 1);
  leader.archiver.Start();
  Work({&leader}, 100);
  scheduler_.RunFor(minutes(1));
  Lose();
  EXPECT_FALSE(Restore().ok());
  scheduler_.RunFor(minutes(2));
  EXPECT_EQ(Restore().value_or(0), 100) << Refusal();
  EXPECT_LE(leader.archiver.age(), seconds(11));
}

TEST_P(ArchiveLossTest, AtAChangeOfLeader_TheNextOneRepairsIt) {
  Member first(*this, 1), second(*this, 2);
  second.log.leads = false;
  first.archiver.Start();
  second.archiver.Start();
  Work({&first, &second}, 100);
  Lose();
  first.log.leads = false;
  second.log.leads = true;
  second.log.term = 2;
  Work({&second}, 100);
  scheduler_.RunFor(seconds(15));
  EXPECT_EQ(Restore().value_or(0), 200) << Refusal();
}

TEST_P(ArchiveLossTest, WhileNoBaseCanBeWritten_TheLeaderSaysSo) {
  Member leader(*this, 1);
  leader.archiver.Start();
  Work({&leader}, 100);
  Lose();
  RefuseWrites(true);
  Work({&leader}, 100);
  EXPECT_FALSE(Restore().ok());
  EXPECT_FALSE(leader.archiver.restorable());
  EXPECT_GE(leader.archiver.age(), seconds(110));
}

TEST_F(ArchiveFaultsTest, ClockIsSetBack_AStalledArchiveStillAges) {
  Member leader(*this, 1);
  leader.archiver.Start();
  Work({&leader}, 100);
  RefuseWrites(true);
  scheduler_.StepWallClock(-std::chrono::days(1));
  Work({&leader}, 100);
  EXPECT_GE(leader.archiver.age(), seconds(80));
}

TEST_F(ArchiveFaultsTest, Gap_FollowerAndRestore_NameTheStateBeforeIt) {
  Member leader(*this, 1), follower(*this, 2);
  follower.log.leads = false;
  leader.archiver.Start();
  follower.archiver.Start();
  Work({&leader, &follower}, 100);
  leader.log.leads = false;
  const Timeline timeline = Timelines().at(0);
  Remove(Paths("log-").at(3));
  scheduler_.RunFor(seconds(11));
  const SegmentName& before = timeline.segments.at(2);
  EXPECT_FALSE(follower.archiver.restorable());
  EXPECT_EQ(follower.archiver.age(), std::chrono::milliseconds(WallNow() - before.latest));

  const auto names_it = AllOf(
      HasSubstr("lacks the segment"),
      HasSubstr("--to-revision " + std::to_string(before.revision) + " --timeline " + timeline.directory()));
  EXPECT_THAT(Refusal(), names_it);
  EXPECT_THAT(Refusal(At(before.latest + 500)), names_it);
  EXPECT_THAT(Refusal(At(timeline.end())), names_it);
  EXPECT_THAT(Refusal({std::nullopt, before.revision + 1, ""}), names_it);
  EXPECT_EQ(Restore({std::nullopt, before.revision, ""}).value_or(0), uint64_t{before.last});
  EXPECT_EQ(Restore(At(before.latest)).value_or(0), uint64_t{before.last});
}

TEST_F(ArchiveFaultsTest, LaterTimeline_WithoutBaseOrGone_FailsTheRestoreOfTheNewestState) {
  Member first(*this, 1), second(*this, 2);
  first.archiver.Start();
  Work({&first}, 30);
  scheduler_.RunFor(seconds(15));
  first.log.leads = false;
  second.log.Write(100, "other");
  second.archiver.Start();
  Work({&second}, 30);
  second.log.leads = false;
  const std::vector<Timeline> timelines = Timelines();
  ASSERT_THAT(timelines, SizeIs(2));
  for (const std::string& path : {Paths("base-").at(0), "/backup/" + timelines[1].directory()}) {
    Remove(path);
    EXPECT_THAT(Refusal(), AllOf(HasSubstr(timelines[1].directory() + " has no complete base"),
                                 HasSubstr("--to-revision 30 --timeline " + timelines[0].directory())));
    scheduler_.RunFor(seconds(11));
    EXPECT_FALSE(first.archiver.restorable());
  }
  EXPECT_EQ(Restore({std::nullopt, std::nullopt, timelines[0].directory()}).value_or(0), 30);
}

TEST_F(ArchiveFaultsTest, LaterTimeline_ThatNobodyWrites_IsOvertaken) {
  Member leader(*this, 1);
  leader.archiver.Start();
  Work({&leader}, 30);
  ASSERT_TRUE(fs_.CreateDirs("/backup/" + TimelineName{WallNow(), 7, 5}.ToString()).ok());
  Work({&leader}, 15);
  EXPECT_FALSE(Restore().ok());
  EXPECT_FALSE(leader.archiver.restorable());
  scheduler_.RunFor(minutes(2));
  EXPECT_EQ(Restore().value_or(0), 45) << Refusal();
  EXPECT_TRUE(leader.archiver.restorable());
}

TEST_F(ArchiveFaultsTest, TargetThatLosesEveryBase_GetsFewOfThem) {
  Member leader(*this, 1);
  leader.archiver.Start();
  for (int i = 0; i < 3600; ++i) {
    Work({&leader}, 1);
    Remove("/backup");
    ASSERT_TRUE(fs_.CreateDirs("/backup").ok());
  }
  EXPECT_GE(leader.log.images, 5);
  EXPECT_LE(leader.log.images, 12);
}

TEST_F(ArchiveFaultsTest, FailedSegment_DoesNotEndARunningBase) {
  Member leader(*this, 1);
  leader.log.Write(5);
  // The base's file is open by then, and no further one can be created.
  leader.log.while_reading = [&] {
    fs_.SetFaultHook([](FileOp op, const std::string& path) {
      return op == FileOp::kOpen && path.find("/.") != std::string::npos ? absl::UnavailableError("away")
                                                                         : absl::OkStatus();
    });
    Work({&leader}, 3);
  };
  leader.archiver.Start();
  scheduler_.RunFor(seconds(50));
  EXPECT_GT(leader.archiver.failures(), 0);
  EXPECT_EQ(leader.log.images, 1);
  EXPECT_EQ(Restore().value_or(0), 5) << Refusal();
}

TEST_F(ArchiveFaultsTest, GapInTheLog_DoesNotEndARunningBase) {
  Member leader(*this, 1);
  leader.log.Write(5);
  leader.log.while_reading = [&] {
    Work({&leader}, 3);
    leader.log.first = raft::Index(leader.log.entries.size());
  };
  leader.archiver.Start();
  scheduler_.RunFor(seconds(50));
  EXPECT_EQ(leader.log.images, 1);
  EXPECT_EQ(Restore().value_or(0), 5) << Refusal();
}

TEST_F(ArchiveFaultsTest, ToTime_AfterTheLeaderWasLost_HasItsLastWrites) {
  Member first(*this, 1), second(*this, 2);
  second.log.leads = false;
  first.archiver.Start();
  second.archiver.Start();
  Work({&first, &second}, 12);
  std::vector<WallTime> times;
  for (int i = 0; i < 6; ++i) {
    Work({&first, &second}, 1);
    times.push_back(WallNow());
  }
  first.log.leads = false;
  scheduler_.RunFor(seconds(5));
  second.log.leads = true;
  second.log.term = 2;
  Work({&second}, 15);
  for (size_t i = 0; i < times.size(); ++i) EXPECT_EQ(Restore(At(times[i])).value_or(0), 13 + i) << i;
}

TEST_F(ArchiveFaultsTest, ToTime_WhenTheLeadershipComesBack_HasEachSecond) {
  Member member(*this, 1);
  member.archiver.Start();
  Work({&member}, 12);
  std::vector<WallTime> times;
  for (int i = 0; i < 6; ++i) {
    Work({&member}, 1);
    times.push_back(WallNow());
  }
  member.log.leads = false;
  scheduler_.RunFor(seconds(2));
  ASSERT_LT(Timelines().at(0).segments.back().revision, 13);
  member.log.leads = true;
  member.log.term = 3;
  Work({&member}, 15);
  for (size_t i = 0; i < times.size(); ++i) EXPECT_EQ(Restore(At(times[i])).value_or(0), 13 + i) << i;
}

TEST_F(ArchiveFaultsTest, ToTime_WhenTheNextLeaderWasBehind_Fails) {
  Member first(*this, 1), second(*this, 2);
  second.log.leads = false;
  first.archiver.Start();
  second.archiver.Start();
  Work({&first, &second}, 11);
  second.log.lags = true;
  Work({&first}, 1);
  scheduler_.RunFor(seconds(5));
  const WallTime after_the_write = WallNow();
  scheduler_.RunFor(seconds(1));
  first.log.leads = false;
  ASSERT_LT(Timelines().at(0).segments.back().revision, 12);
  second.log.Write(1);
  second.log.lags = false;
  second.log.leads = true;
  second.log.term = 2;
  Work({&second}, 15);
  EXPECT_THAT(Refusal(At(after_the_write)), HasSubstr("does not record whether the revisions 12 to"));
}

TEST_F(ArchiveFaultsTest, ToTime_WhenNoMemberKnowsTheTimesOfTheWrites_Fails) {
  Member before(*this, 1);
  before.archiver.Start();
  Work({&before}, 18);
  before.log.leads = false;
  const int64_t archived = Timelines().at(0).segments.back().revision;
  ASSERT_LT(archived, 18);
  scheduler_.RunFor(minutes(1));
  const WallTime while_down = WallNow();
  scheduler_.RunFor(minutes(1));
  Member after(*this, 2);
  after.log.entries = before.log.entries;
  after.log.term = 2;
  after.archiver.Start();
  Work({&after}, 15);
  EXPECT_THAT(Refusal(At(while_down)),
              AllOf(HasSubstr("does not record"), HasSubstr("--to-revision " + std::to_string(archived))));
}

TEST_F(ArchiveFaultsTest, ToTime_WhileTheClusterWasIdleOrStopped_Succeeds) {
  Member before(*this, 1);
  before.archiver.Start();
  Work({&before}, 5);
  scheduler_.RunFor(minutes(1));
  const WallTime while_idle = WallNow();
  scheduler_.RunFor(minutes(1));
  Work({&before}, 5);
  before.archiver.Stop(base::Nanos(0));
  scheduler_.RunFor(minutes(1));
  const WallTime while_down = WallNow();
  scheduler_.RunFor(minutes(1));
  Member after(*this, 2);
  after.log.entries = before.log.entries;
  after.log.term = 2;
  after.archiver.Start();
  Work({&after}, 15);
  EXPECT_EQ(Restore(At(while_idle)).value_or(0), 5) << Refusal(At(while_idle));
  EXPECT_EQ(Restore(At(while_down)).value_or(0), 10) << Refusal(At(while_down));
}

// The base of the second day is the one that the retention would keep as the oldest.
TEST_F(ArchiveFaultsTest, Retention_KeepsTheBaseBeforeADamagedOne) {
  Member leader(*this, 1, minutes(10));
  leader.archiver.Start();
  for (int hour = 0; hour < 24 * 8 + 12; ++hour) {
    if (hour == 24 * 5) FlipBit(Paths("base-").at(1));
    leader.log.Write(1);
    scheduler_.RunFor(hours(1));
  }
  const Wanted oldest = At(WallNow() - int64_t{7} * 86'400'000);
  EXPECT_TRUE(Restore(oldest).ok()) << Refusal(oldest);
  EXPECT_THAT(Paths("unreadable-base-"), SizeIs(1));
  scheduler_.RunFor(hours(24));
  EXPECT_THAT(Paths("unreadable-"), IsEmpty());
}

TEST_F(ArchiveFaultsTest, Retention_KeepsAnExpiredTimeline_WhileNothingElseCanBeRestored) {
  Member first(*this, 1), second(*this, 2, minutes(10));
  first.archiver.Start();
  Work({&first}, 30);
  first.archiver.Stop(base::Nanos(0));
  second.log.Write(100, "other");
  second.archiver.Start();
  scheduler_.RunFor(hours(1));
  for (const std::string& base : Paths("base-")) Remove(base);
  RefuseWrites(true);
  scheduler_.RunFor(hours(24 * 8));
  EXPECT_TRUE(Restore({std::nullopt, 30, ""}).ok());
  RefuseWrites(false);
  scheduler_.RunFor(hours(2));
  EXPECT_THAT(Timelines(), SizeIs(1));
  EXPECT_EQ(Restore().value_or(0), 100);
}

TEST_F(ArchiveFaultsTest, Retention_ClockAheadAtTheStart_IsSetInTime_KeepsTheFiles) {
  Member before(*this, 1, minutes(10));
  before.archiver.Start();
  for (int day = 0; day < 3; ++day) {
    before.log.Write(1);
    scheduler_.RunFor(hours(24));
  }
  before.archiver.Stop(base::Nanos(0));
  scheduler_.RunFor(seconds(1));
  const std::string oldest = Paths("base-").front();
  scheduler_.StepWallClock(hours(24 * 30));
  Member ahead(*this, 3);
  ahead.log.entries = before.log.entries;
  ahead.archiver.Start();
  scheduler_.RunFor(minutes(9));
  scheduler_.StepWallClock(-hours(24 * 30));
  scheduler_.RunFor(hours(2));
  EXPECT_EQ(Paths("base-").front(), oldest);
}

// The target has space for small files, but not for the leader's next segment.
TEST_F(ArchiveFaultsTest, Follower_IsAbleOnlyIfItCanWriteWhatTheLeaderCannot) {
  using Ability = Archiver::Ability;
  Member leader(*this, 1), follower(*this, 2);
  follower.log.leads = false;
  leader.archiver.Start();
  follower.archiver.Start();
  Work({&leader, &follower}, 30);
  EXPECT_EQ(follower.archiver.ability(), Ability::kAble);
  int probes = 0;
  fs_.SetFaultHook([&](FileOp op, const std::string&) {
    probes += op == FileOp::kWrite && follower.executor->IsCurrent();
    return absl::OkStatus();
  });
  Work({&leader, &follower}, 600);
  EXPECT_EQ(probes, 0) << "while the leader writes";

  constexpr uint64_t kCapacity = 1 << 30;
  fs_.SetCapacity(kCapacity);
  fs_.SetCapacity(kCapacity - fs_.FreeBytes("/backup").value() + 600);
  leader.log.Write(1, std::string(1500, 'x'));
  for (int second = 0; second < 600; ++second) {
    scheduler_.RunFor(seconds(1));
    follower.log.others.refused_bytes = leader.archiver.refused_bytes();
    ASSERT_FALSE(leader.archiver.ability() == Ability::kFailing &&
                 follower.archiver.ability() == Ability::kAble);
  }
  for (const Member* member : {&leader, &follower}) {
    EXPECT_EQ(member->archiver.ability(), Ability::kFailing);
    EXPECT_THAT(member->archiver.error(), HasSubstr("no disk space in /backup"));
  }

  fs_.SetCapacity(kCapacity);
  for (int second = 0; second < 40; ++second) {
    scheduler_.RunFor(seconds(1));
    ASSERT_FALSE(leader.archiver.ability() == Ability::kFailing &&
                 follower.archiver.ability() == Ability::kAble);
  }
  for (const Member* member : {&leader, &follower}) {
    EXPECT_EQ(member->archiver.ability(), Ability::kAble);
    EXPECT_EQ(member->archiver.error(), "");
  }
  EXPECT_THAT(Paths("probe-"), IsEmpty());
}

TEST_F(ArchiveFaultsTest, Room_FollowsTheVolumeAndTheLastHour) {
  fs_.SetCapacity(1 << 20);
  Member leader(*this, 1);
  leader.archiver.Start();
  scheduler_.RunFor(minutes(1));
  const Archiver::Room before = leader.archiver.room().value();
  std::string data(100'000, ' ');
  base::Random random(1);
  for (char& byte : data) byte = static_cast<char>(random.Next());
  leader.log.Write(1, data);
  scheduler_.RunFor(minutes(1));
  EXPECT_LE(leader.archiver.room().value().free_bytes, before.free_bytes - data.size());
  EXPECT_NEAR(static_cast<double>(leader.archiver.room().value().hourly_bytes), 100'000, 10'000);
  scheduler_.RunFor(minutes(120));
  EXPECT_LT(leader.archiver.room().value().hourly_bytes, 70'000u);
}

TEST_F(ArchiveFaultsTest, Follower_OfALeaderWithoutATarget_IsAbleOnceItHasWritten) {
  Member follower(*this, 1);
  follower.log.leads = false;
  RefuseWrites(true);
  follower.archiver.Start();
  scheduler_.RunFor(minutes(1));
  EXPECT_EQ(follower.archiver.ability(), Archiver::Ability::kFailing);
  RefuseWrites(false);
  scheduler_.RunFor(seconds(25));
  EXPECT_EQ(follower.archiver.ability(), Archiver::Ability::kAble);
  EXPECT_THAT(fs_.List("/backup").value(), IsEmpty());
}

TEST_F(ArchiveFaultsTest, BaseThatMayNotBeRead_IsReplaced) {
  Member leader(*this, 1);
  leader.archiver.Start();
  Work({&leader}, 30);
  fs_.SetFaultHook([base = Paths("base-").at(0)](FileOp, const std::string& path) {
    return path == base ? absl::PermissionDeniedError("denied") : absl::OkStatus();
  });
  Work({&leader}, 120);
  EXPECT_EQ(leader.archiver.breaks(), 1);
  EXPECT_EQ(leader.log.images, 2);
}

TEST_F(ArchiveFaultsTest, MissingNewestThatTheTargetCallsForbidden_IsMissing) {
  Member leader(*this, 1);
  leader.archiver.Start();
  Work({&leader}, 30);
  const std::string newest = Paths("newest").at(0);
  const auto forbid = [&] {
    fs_.SetFaultHook([newest](FileOp, const std::string& path) {
      return path == newest ? absl::PermissionDeniedError("denied") : absl::OkStatus();
    });
  };
  forbid();
  EXPECT_THAT(Refusal(), HasSubstr("denied"));
  fs_.SetFaultHook(nullptr);
  Remove(newest);
  forbid();
  EXPECT_TRUE(Restore().ok()) << Refusal();
}

TEST_F(ArchiveFaultsTest, RevisionOfADamagedTimeline_IsNotTakenFromAnEarlierOne) {
  Member first(*this, 1), restored(*this, 2);
  first.archiver.Start();
  Work({&first}, 60);
  first.log.leads = false;
  const std::string earlier = Timelines().back().directory();
  restored.log.Write(10, "other");
  restored.archiver.Start();
  Work({&restored}, 50);
  FlipBit(Paths("base-").at(0));
  EXPECT_THAT(Refusal({std::nullopt, 30, ""}), HasSubstr("--to-revision 30 --timeline " + earlier));
  EXPECT_TRUE(Restore({std::nullopt, 30, earlier}).ok());
}

TEST_F(ArchiveFaultsTest, WriteAndCrashAfterALongIdleTime_TheIdleTimeCanStillBeRestored) {
  Member before(*this, 1), after(*this, 2);
  before.log.Write(5);
  before.archiver.Start();
  scheduler_.RunFor(minutes(10));
  const WallTime idle = WallNow();
  scheduler_.RunFor(minutes(10));
  before.log.leads = false;
  after.log.entries = before.log.entries;
  after.log.Write(1);
  after.log.term = 2;
  after.archiver.Start();
  scheduler_.RunFor(seconds(30));
  EXPECT_EQ(Restore(At(idle)).value_or(0), 5) << Refusal(At(idle));
}

TEST_F(ArchiveFaultsTest, NewBaseUnderWrites_LeavesNoGapBeforeIt) {
  Member leader(*this, 1);
  leader.archiver.Start();
  scheduler_.RunFor(hours(24) - seconds(25));
  leader.log.Write(500);  // full segments, so that the next one is not due together with the base
  leader.log.while_reading = [&] {
    EXPECT_EQ(Timelines().back().segments.back().last, leader.log.entries.size());
  };
  Work({&leader}, 60);
  EXPECT_EQ(leader.log.images, 2);
}

// Counts the requests that an object store would get.
class CountingTarget final : public Target {
 public:
  explicit CountingTarget(std::vector<std::string> listed) : names(std::move(listed)) {}
  const std::string& url() const override { return names.front(); }
  absl::StatusOr<std::vector<std::string>> Directories() override {
    ++requests;
    return std::vector<std::string>{TimelineName{1, 7, 1}.ToString()};
  }
  absl::StatusOr<std::vector<std::string>> Files(const std::string&, const std::string& after) override {
    std::vector<std::string> found(std::upper_bound(names.begin(), names.end(), after), names.end());
    requests += 1 + found.size() / 1000;
    return found;
  }
  absl::Status Get(const std::string& path, WritePiece) override {
    ++requests;
    return absl::NotFoundError(path);
  }
  absl::Status Put(const std::string& path, ReadPiece) override { return absl::PermissionDeniedError(path); }
  absl::Status Remove(const std::string& path) override { return absl::PermissionDeniedError(path); }
  absl::Status Tidy(const std::string& path) override { return absl::PermissionDeniedError(path); }

  std::vector<std::string> names;
  size_t requests = 0;
};

TEST(ArchiveChainWatch, WeekOfSegments_CostsFourRequestsACheck_AndAGapIsFound) {
  constexpr int kSegments = 7 * 8640;
  std::vector<std::string> names = {BaseName{{0, 1, 1}}.ToString()};
  for (int i = 1; i <= kSegments; ++i) {
    names.push_back(SegmentName{raft::Index(i), raft::Index(i), i, i, i}.ToString());
  }
  CountingTarget target(std::move(names));
  ChainWatch watch(target, 7);
  const auto is_whole = [&] { return watch.Check(std::nullopt, 1).value().newest->problem.ok(); };
  constexpr size_t kChecks = kSegments / 1000 + 1;
  for (size_t i = 0; i < kChecks; ++i) ASSERT_TRUE(is_whole());
  EXPECT_LE(target.requests, 4 * kChecks);
  target.names.erase(target.names.begin() + 1000);
  EXPECT_FALSE(is_whole());
}

}  // namespace
}  // namespace kvd::server::archive
