// The one rule for the health of a member: whether it serves, whether it may lead, and what is wrong with it
// (decisions 41 and 56). The gate, the probes, the handover, the reports and the library's errors read its result.
//
// Thread-safety: a pure function. It allocates nothing for a healthy member. Sizes are in bytes.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "common/formats/service_phase.h"
#include "kvdpb/care.pb.h"

namespace kvd::health {

// The defaults are those of a healthy follower.
struct OwnFacts {
  base::Nanos election_timeout = std::chrono::seconds(1);
  base::Nanos request_timeout = std::chrono::seconds(7);
  bool is_embedded = false;  // its program has no other endpoint
  bool is_read_replica = false;
  std::string word = {};  // names the member in a command

  bool has_caught_up = true;     // since its start
  bool found_no_quorum = false;  // since its start
  bool is_stopping = false;
  bool was_out_of_service = false;  // at the last judgement
  bool has_leader = true;
  bool is_leader = false;

  // Its data.
  std::string displacement = {};  // what has happened to its data directory
  std::string damage = {};
  bool awaits_reads = false;  // the damage is a read error, which may pass
  bool is_halted = false;     // the database applies no entries
  bool wants_repair = false;
  bool is_being_repaired = false;
  std::string repair_obstacle = {};
  bool differs = false;  // its data differ from those of the majority
  bool is_in_doubt = false;
  bool is_disputed = false;

  // Its disk. A wait is the time with work and without progress.
  base::Nanos log_wait{0};
  base::Nanos database_wait{0};
  base::Nanos slow_sync{0};  // as LogWriter::slow_writes
  bool log_is_full = false;
  bool database_is_full = false;
  bool refuses_puts = false;  // for lack of disk space
  bool has_space_alarm = false;
  std::optional<uint64_t> disk_free = std::nullopt;
  uint64_t disk_reserve = 0;  // puts are refused below this free space
  uint64_t free_inodes = UINT64_MAX;
  uint64_t inode_reserve = 0;  // likewise
  uint64_t database_size = 0;
  uint64_t quota = 0;  // 0: none

  // What the other voters say (node/voter_reports.h).
  bool others_serve = false;
  bool others_work = false;  // most of those that serve are fit
  bool is_behind = false;    // it has missed its deadline for most of those that do not stall
  bool writes_wait = false;  // writes of its own clients are waiting
  bool majority_has_space = false;
  bool misses_leader = false;        // it follows the leader, but its requests to that member fail
  bool renewals_wait = false;        // a client has sent a keep-alive since then
  bool is_missed_as_leader = false;  // it leads, but the requests of most followers to it fail
};

struct Condition {
  struct Problem {
    const char* code = "";  // listed in docs/kvctl.md; it never changes
    std::string what;       // continues the name of the member
    std::string next;       // what the operator can do
    bool holds_calls_up = false;
  };

  // The views are of static text.
  ServicePhase phase = ServicePhase::kServing;
  std::string_view cause = {};  // why it is out of service
  bool leaves_clients_to_others = false;
  bool fails_waiting_calls = false;  // it will not apply their entries

  kvdpb::Report::Fitness fitness = kvdpb::Report::FIT;
  std::string_view flaw = {};  // why it should not lead; empty: it is fit
  bool should_yield = false;   // it leads, and should step down for a fitter voter

  // Each of these is empty, or says why the member is not ready although it may be in service.
  std::string log_failure = {};
  std::string_view disk_failure = {};  // of the log or the database
  std::string_view leader_failure = {};
  // Its calls are late because of its disk. That alone does not make it less ready than the others.
  bool waits_for_disk = false;

  // As in kvdpb::Details.
  bool takes_writes = true;
  bool log_works = true;

  std::vector<Problem> problems = {};
};

Condition ConditionOf(const OwnFacts& facts);

}  // namespace kvd::health
