#include "common/health/condition.h"

#include <gmock/gmock.h>

#include <string>
#include <vector>

namespace kvd::health {
namespace {

using kvdpb::Report;
using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::HasSubstr;

constexpr ServicePhase kIn = ServicePhase::kServing;
constexpr ServicePhase kOut = ServicePhase::kOutOfService;
constexpr uint64_t kMb = 1'000'000;
enum Probe { kPasses, kFails };
enum Yield { kStays, kYields };

struct Row {
  const char* name;
  OwnFacts facts;
  ServicePhase phase;
  Probe probe;
  Report::Fitness fitness;
  std::vector<std::string> codes;
  Yield yield = kStays;
};

// clang-format off
const Row kRows[] = {
    {"healthy", {.disk_free = 5000 * kMb, .disk_reserve = 131 * kMb, .database_size = 900 * kMb}, kIn, kPasses, Report::FIT, {}},
    {"free space unknown", {.disk_reserve = 131 * kMb, .database_size = 900 * kMb}, kIn, kPasses, Report::FIT, {}},
    {"starting", {.has_caught_up = false}, ServicePhase::kStarting, kFails, Report::FLAWED, {"memberBehind"}},
    {"started without a quorum", {.has_caught_up = false, .found_no_quorum = true, .has_leader = false}, ServicePhase::kWithoutQuorum, kFails, Report::FLAWED, {}},
    {"stopping", {.is_stopping = true}, kIn, kPasses, Report::UNABLE, {}},

    {"all disks are slow", {.is_leader = true, .log_wait = seconds(3)}, kIn, kPasses, Report::UNABLE, {"logStalled"}},
    {"only the leader's disk is slow", {.is_leader = true, .log_wait = seconds(3), .others_work = true}, kIn, kPasses, Report::UNABLE, {"logStalled"}, kYields},
    {"all logs hang", {.log_wait = seconds(8)}, kIn, kFails, Report::UNABLE, {"logStalled"}},
    {"all databases hang", {.database_wait = seconds(8)}, kIn, kFails, Report::UNABLE, {"databaseStalled"}},
    {"only its log hangs", {.log_wait = seconds(4), .is_behind = true}, kOut, kFails, Report::UNABLE, {"logStalled", "memberBehind", "outOfService"}},
    {"slow syncs", {.slow_sync = milliseconds(400)}, kIn, kPasses, Report::FIT, {"slowDisk"}},
    {"between two very slow syncs", {.slow_sync = milliseconds(1500)}, kIn, kPasses, Report::FLAWED, {"slowDisk"}},

    {"slow link", {.is_behind = true}, kOut, kFails, Report::FLAWED, {"memberBehind", "outOfService"}},
    {"slow link of a program that reads", {.is_embedded = true, .is_behind = true}, kIn, kPasses, Report::FLAWED, {"memberBehind"}},
    {"slow link of a read replica", {.is_read_replica = true, .is_behind = true}, kIn, kPasses, Report::FLAWED, {"memberBehind"}},
    {"slow link of a program that writes", {.is_embedded = true, .is_behind = true, .writes_wait = true}, kOut, kFails, Report::FLAWED, {"memberBehind", "outOfService"}},
    {"slow link of a program that has left", {.is_embedded = true, .was_out_of_service = true, .is_behind = true}, kOut, kFails, Report::FLAWED, {"memberBehind", "outOfService"}},
    {"misses the leader", {.misses_leader = true}, kIn, kFails, Report::FIT, {"leaderUnreachable"}},
    {"misses the leader, and clients renew", {.misses_leader = true, .renewals_wait = true}, kOut, kFails, Report::FIT, {"leaderUnreachable", "outOfService"}},
    {"is missed by its followers", {.is_leader = true, .is_missed_as_leader = true}, kIn, kPasses, Report::FLAWED, {}, kYields},

    {"disk fills", {.disk_free = 200 * kMb, .disk_reserve = 131 * kMb}, kIn, kPasses, Report::FIT, {"diskNearlyFull"}},
    {"disk fills before the quota", {.disk_free = 900 * kMb, .disk_reserve = 131 * kMb, .database_size = 4000 * kMb, .quota = 8000 * kMb}, kIn, kPasses, Report::FIT, {"diskNearlyFull"}},
    {"quota fills", {.database_size = 85, .quota = 100}, kIn, kPasses, Report::FIT, {"quotaNearlyFull"}},
    {"all disks are full", {.refuses_puts = true}, kIn, kPasses, Report::FLAWED, {"diskFull"}},
    {"only its disk is full", {.is_leader = true, .refuses_puts = true, .majority_has_space = true}, kOut, kFails, Report::FLAWED, {"diskFull", "outOfService"}, kYields},
    {"only the disk of a program is full", {.is_embedded = true, .refuses_puts = true, .majority_has_space = true}, kIn, kPasses, Report::FLAWED, {"diskFull"}},
    {"the file system has a quota", {.database_wait = seconds(2), .database_is_full = true}, kIn, kPasses, Report::UNABLE, {"diskFull", "databaseStalled"}},

    {"damaged", {.is_leader = true, .damage = "a block", .wants_repair = true}, kIn, kPasses, Report::FLAWED, {"databaseDamaged"}, kYields},
    {"unreadable and halted", {.damage = "EIO", .awaits_reads = true, .is_halted = true}, kOut, kFails, Report::UNABLE, {"databaseUnreadable", "outOfService"}},
    {"under repair", {.is_being_repaired = true}, kOut, kFails, Report::UNABLE, {"repairRunning", "outOfService"}},
    {"outvoted", {.differs = true}, kOut, kFails, Report::DIFFERS, {"dataDiffer", "outOfService"}},
    {"disputed", {.is_disputed = true}, kIn, kPasses, Report::FIT, {"dataDisputed"}},
    {"directory moved", {.displacement = "moved", .refuses_puts = true}, kOut, kFails, Report::UNABLE, {"dataDirectoryLost"}},
};
// clang-format on

TEST(Condition, EachRowOfTheTable_Holds) {
  for (const Row& row : kRows) {
    SCOPED_TRACE(row.name);
    const Condition condition = ConditionOf(row.facts);
    EXPECT_EQ(condition.phase, row.phase);
    const bool passes = condition.phase == kIn && condition.log_failure.empty() &&
                        condition.disk_failure.empty() && condition.leader_failure.empty();
    EXPECT_EQ(passes, row.probe == kPasses);
    EXPECT_EQ(condition.fitness, row.fitness);
    EXPECT_EQ(condition.flaw.empty(), row.fitness == Report::FIT);
    EXPECT_EQ(condition.should_yield, row.yield == kYields);
    std::vector<std::string> codes;
    for (const Condition::Problem& problem : condition.problems) codes.emplace_back(problem.code);
    EXPECT_EQ(codes, row.codes);
  }
}

TEST(Condition, OnlyBadData_FailWaitingCalls) {
  EXPECT_TRUE(ConditionOf({.differs = true}).fails_waiting_calls);
  EXPECT_FALSE(ConditionOf({.is_behind = true}).fails_waiting_calls);
}

TEST(Condition, NoOtherMemberServes_KeepsItsClients) {
  EXPECT_FALSE(ConditionOf({.is_halted = true}).leaves_clients_to_others);
  EXPECT_TRUE(ConditionOf({.is_halted = true, .others_serve = true}).leaves_clients_to_others);
}

TEST(Condition, FullLog_TakesNoWritesAndStaysReady) {
  const Condition condition = ConditionOf({.log_wait = seconds(60), .log_is_full = true});
  EXPECT_EQ(condition.log_failure, "");
  EXPECT_FALSE(condition.takes_writes);
  EXPECT_FALSE(condition.log_works);
}

TEST(Condition, DiskFillsWithoutAQuota_AdvisesDiskSpace) {
  const Condition condition = ConditionOf({.disk_free = 10, .database_size = 90});
  EXPECT_STREQ(condition.problems.at(0).code, "quotaNearlyFull");
  EXPECT_THAT(condition.problems.at(0).next, HasSubstr("Add disk space"));
}

}  // namespace
}  // namespace kvd::health
