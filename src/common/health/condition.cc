#include "common/health/condition.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "base/strings.h"

namespace kvd::health {
namespace {

using kvdpb::Report;

// With a very short election timeout, ordinary syncs would count as stalls.
constexpr base::Nanos kShortestStall = std::chrono::milliseconds(250);
// Half of the time after which a probe stops waiting for a read.
constexpr base::Nanos kLateForProbes = std::chrono::milliseconds(400);
constexpr base::Nanos kNoticeableWait = std::chrono::seconds(1);
constexpr uint64_t kQuotaWarningPercent = 80;
constexpr std::string_view kDisplaced = "its data directory was moved, replaced or deleted";
constexpr std::string_view kFlawOfData = "its data are damaged, or differ from those of another member";
constexpr std::string_view kMissesLeader = "its requests to the leader fail, so it cannot renew leases";

std::string InMilliseconds(base::Nanos time) {
  return base::StrCat(time / std::chrono::milliseconds(1), " ms");
}

base::Nanos LongestWait(const OwnFacts& facts) {
  return std::max(facts.log_wait, facts.database_wait);
}

// RocksDB retries only every few seconds, and may go on from memory meanwhile.
bool IsDiskFull(const OwnFacts& facts) {
  return facts.refuses_puts || facts.log_is_full ||
         (facts.database_is_full && facts.database_wait > kNoticeableWait);
}

std::string_view FaultOfData(const OwnFacts& facts) {
  if (!facts.displacement.empty()) return kDisplaced;
  if (facts.is_being_repaired) return "its database is being replaced";
  if (facts.is_halted) return "its database cannot apply the log";
  return facts.differs ? "it is fenced" : "";
}

// Apart from bad data, a member leaves only if another one would serve its clients better.
std::string_view CauseToLeave(const OwnFacts& facts) {
  if (!facts.has_caught_up) return {};
  if (facts.refuses_puts && facts.majority_has_space && !facts.is_embedded)
    return "its disk is nearly full, and a majority has disk space";
  // Readers that have no other member nearby are better off with late data than with none.
  const bool keeps_readers = facts.is_embedded || facts.is_read_replica;
  const bool is_stuck = facts.writes_wait || LongestWait(facts) > facts.election_timeout / 2;
  if (facts.is_behind && (!keeps_readers || is_stuck || facts.was_out_of_service))
    return "its disk or its link is too slow, and the others are ahead";
  // Reads and writes still work. A client such as the API server needs no more, and may have no other endpoint.
  if (facts.misses_leader && facts.renewals_wait && !facts.is_embedded) return kMissesLeader;
  return {};
}

std::pair<Report::Fitness, std::string_view> FitnessOf(const OwnFacts& facts) {
  if (facts.is_stopping) return {Report::UNABLE, "it is stopping"};
  if (!facts.displacement.empty()) return {Report::UNABLE, kDisplaced};
  if (facts.is_halted || facts.is_being_repaired) return {Report::UNABLE, kFlawOfData};
  const base::Nanos stall = std::max(facts.election_timeout / 2, kShortestStall);
  if (LongestWait(facts) > stall) return {Report::UNABLE, "its disk is slow"};
  if (facts.differs) return {Report::DIFFERS, kFlawOfData};
  if (facts.wants_repair) return {Report::FLAWED, kFlawOfData};
  if (facts.refuses_puts) return {Report::FLAWED, "its disk is nearly full"};
  if (!facts.has_caught_up) return {Report::FLAWED, "it is starting"};
  if (facts.is_behind) return {Report::FLAWED, "it is behind the others"};
  // Between two syncs the member waits for nothing, so it would look fitter than a leader whose disk is just
  // as slow.
  if (facts.slow_sync > stall) return {Report::FLAWED, "its disk is slow"};
  if (facts.is_missed_as_leader) return {Report::FLAWED, "its followers cannot reach its peer URL"};
  return {Report::FIT, {}};
}

// A leader without disk space keeps no log for a follower, whose snapshots would then repeat.
bool ShouldYield(const OwnFacts& facts, ServicePhase phase) {
  return facts.is_leader && (phase == ServicePhase::kOutOfService || facts.wants_repair ||
                             (facts.refuses_puts && !facts.is_embedded) || facts.is_missed_as_leader ||
                             (LongestWait(facts) > facts.election_timeout && facts.others_work));
}

// A member in service is as good as the others, so its disk counts only once requests time out.
void JudgeReadiness(const OwnFacts& facts, Condition& condition) {
  const bool serves = condition.phase == ServicePhase::kServing;
  const base::Nanos limit = serves ? facts.request_timeout : facts.election_timeout;
  // With a full log, clients still need the member to read, and to find the keys to delete.
  if (facts.log_wait > limit && !facts.log_is_full) {
    condition.log_failure =
        base::StrCat("the log has not been synced for ", facts.log_wait / std::chrono::milliseconds(1), "ms");
  }
  if (LongestWait(facts) > limit) condition.disk_failure = "the member waits for its disk";
  if (facts.misses_leader) condition.leader_failure = kMissesLeader;
  condition.waits_for_disk = LongestWait(facts) > kLateForProbes;
  condition.log_works =
      facts.displacement.empty() && !facts.log_is_full && facts.log_wait <= facts.request_timeout;
  condition.takes_writes = serves && condition.disk_failure.empty() && !IsDiskFull(facts);
}

void ListProblemsOfData(const OwnFacts& facts, std::vector<Condition::Problem>& problems) {
  const auto command = [&facts] { return base::StrCat("`kvctl member repair ", facts.word, "`"); };
  if (!facts.damage.empty() && facts.awaits_reads) {
    problems.push_back(
        {"databaseUnreadable", "cannot read its database: " + facts.damage,
         "Check the disk. The member verifies the files again, and continues if they are intact. If the "
         "error stays and no other member has the data, stop this member, and run `kvutl salvage`."});
  } else if (!facts.damage.empty()) {
    problems.push_back(
        {"databaseDamaged", "has a damaged database: " + facts.damage,
         base::StrCat("Check the disk. If no repair is under way, run ", command(),
                      ". If no other member has the data, stop this member, and run `kvutl salvage`.")});
  }
  if (facts.is_being_repaired) {
    problems.push_back({"repairRunning", "is receiving a copy of another member's database", "Wait."});
  } else if (facts.wants_repair && !facts.repair_obstacle.empty()) {
    problems.push_back(
        {"repairWaiting", "waits for a repair: " + facts.repair_obstacle, "It tries again by itself."});
  }
  if (facts.differs) {
    problems.push_back(
        {"dataDiffer", "has other data than the majority",
         base::StrCat("`kvctl member diff` shows the keys. If the majority is right, run ", command(), ".")});
  } else if (facts.is_in_doubt || facts.is_disputed) {
    problems.push_back({facts.is_disputed ? "dataDisputed" : "dataInDoubt",
                        facts.is_disputed ? "has other data than another member, and no majority agrees"
                                          : "differed from another member at the last comparison",
                        "`kvctl member diff` shows the keys. Decide which member is right, and then run "
                        "`kvctl member repair WRONG --from=RIGHT`."});
  }
}

void ListProblemsOfSpace(const OwnFacts& facts, std::vector<Condition::Problem>& problems) {
  // A deletion needs a quorum.
  const char* const add_space = facts.has_leader
                                    ? "Add disk space, or delete keys and run `kvctl compaction REVISION`."
                                    : "Add disk space.";
  const uint64_t free = facts.disk_free.value_or(0);
  // A file system that makes inodes as needed, such as XFS, runs out of them together with its bytes.
  if (facts.free_inodes < 2 * facts.inode_reserve && !(facts.disk_free && free < facts.disk_reserve)) {
    const bool is_full = IsDiskFull(facts);
    problems.push_back({is_full ? "diskFull" : "diskNearlyFull",
                        base::StrCat("has only ", facts.free_inodes, " free inodes on its disk",
                                     is_full ? ", and refuses writes" : ""),
                        "Delete files of other programs on that volume. `du --inodes` finds them.", is_full});
    if (is_full) return;
  }
  if (IsDiskFull(facts)) {
    const bool shows_space = !facts.refuses_puts && free > 2 * facts.disk_reserve;
    problems.push_back(
        {"diskFull",
         shows_space ? "gets no disk space, perhaps because of a quota of the file system"
                     : base::StrCat("has only ", free >> 20, " MiB of free disk space, and refuses writes"),
         add_space, true});
    return;
  }
  const bool has_limit = facts.quota > 0 || facts.disk_free;
  const uint64_t limit = facts.quota > 0 ? facts.quota : facts.database_size + free;
  const uint64_t percent = 100 * facts.database_size / std::max<uint64_t>(limit, 1);
  if (has_limit && percent >= kQuotaWarningPercent && !facts.has_space_alarm) {
    problems.push_back({"quotaNearlyFull", base::StrCat("has a database that is ", percent, " % full"),
                        facts.quota == 0   ? add_space
                        : facts.has_leader ? "Raise --quota-backend-bytes, or delete keys and run `kvctl "
                                             "compaction REVISION`, before writes are refused."
                                           : "Raise --quota-backend-bytes."});
  }
  // The warning comes when the disk has space for as much as the reserve, or for a quarter more data.
  if (facts.disk_free && free < facts.disk_reserve + std::max(facts.disk_reserve, facts.database_size / 4)) {
    problems.push_back(
        {"diskNearlyFull",
         base::StrCat("has only ", free >> 20, " MiB of free disk space. It will refuse writes at about ",
                      facts.disk_reserve >> 20, " MiB"),
         add_space});
  }
}

void ListProblemsOfSpeed(const OwnFacts& facts, std::vector<Condition::Problem>& problems) {
  const char* const check = "Check the disk, and which other programs use it.";
  if (facts.log_wait > kNoticeableWait) {
    problems.push_back({"logStalled",
                        base::StrCat("has waited ", InMilliseconds(facts.log_wait), " for a sync of its log"),
                        check, true});
  } else if (facts.database_wait > kNoticeableWait && !facts.wants_repair) {
    problems.push_back({"databaseStalled",
                        base::StrCat("has waited ", InMilliseconds(facts.database_wait), " for its database"),
                        check, true});
  } else if (facts.slow_sync > base::Nanos(0)) {
    problems.push_back(
        {"slowDisk", "has a slow disk: a sync of its log takes " + InMilliseconds(facts.slow_sync), check});
  }
}

void ListProblems(const OwnFacts& facts, Condition& condition) {
  std::vector<Condition::Problem>& problems = condition.problems;
  if (!facts.displacement.empty()) {
    problems.push_back(
        {"dataDirectoryLost", "has lost its data directory, and writes nothing: " + facts.displacement,
         "Move the directory back. If it is deleted and no other member has the data, run `kvctl snapshot "
         "save FILE` before you stop the member. A restart uses what is at that path then, and may found an "
         "empty cluster.",
         true});
    return;
  }
  ListProblemsOfData(facts, problems);
  ListProblemsOfSpace(facts, problems);
  ListProblemsOfSpeed(facts, problems);
  if (facts.is_behind || (!facts.has_caught_up && facts.has_leader && facts.damage.empty())) {
    problems.push_back({"memberBehind",
                        facts.is_behind ? "is more than a few seconds behind the other members"
                                        : "has not caught up since its start",
                        "If that does not end, check its disk and the network between it and the leader.",
                        true});
  }
  if (facts.misses_leader) {
    problems.push_back({"leaderUnreachable", "cannot renew leases, because its requests to the leader fail",
                        "Check that it can open new connections to the leader's peer URL.", true});
  }
  if (condition.phase == ServicePhase::kOutOfService) {
    problems.push_back({"outOfService", "is out of service: it votes, and sends clients to other members",
                        "It returns by itself when the cause is gone and it has caught up."});
  }
}

}  // namespace

Condition ConditionOf(const OwnFacts& facts) {
  Condition condition;
  condition.cause = FaultOfData(facts);
  // A member that is only late still applies the writes under way, and their clients could not safely repeat them.
  condition.fails_waiting_calls = !condition.cause.empty();
  if (condition.cause.empty()) condition.cause = CauseToLeave(facts);
  condition.phase = !condition.cause.empty() ? ServicePhase::kOutOfService
                    : facts.has_caught_up    ? ServicePhase::kServing
                    : facts.found_no_quorum  ? ServicePhase::kWithoutQuorum
                                             : ServicePhase::kStarting;
  condition.leaves_clients_to_others = !condition.cause.empty() && facts.others_serve;
  std::tie(condition.fitness, condition.flaw) = FitnessOf(facts);
  condition.should_yield = ShouldYield(facts, condition.phase);
  JudgeReadiness(facts, condition);
  ListProblems(facts, condition);
  return condition;
}

}  // namespace kvd::health
