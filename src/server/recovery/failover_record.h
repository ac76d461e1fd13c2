// The file member/failover: the part of this member in a recovery (decision 48). Only After changes a record.
//
//   kOrdinary --Chosen--> kChosen --Opened--> kUnserved --Confirmed--> kRecovered
//   kOrdinary --Restored--> kUnserved, or kRecovered for a restore on each machine
//   kChosen --QuorumFound--> the phase before, or kCancelled once the data have no other member
//   kUnserved --QuorumFound, ShutDown--> kCancelled
//   kOrdinary, kRecovered --ShutDown--> kStopped or kRejoining --Rejoined--> kStopped
//   kStopped, kRejoining --Forced--> kOrdinary
//
// Chosen leads from each phase to kChosen. Other events leave the phase as it is.
//
// Thread-safety: functions of their arguments. Those with a file system block.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "absl/status/statusor.h"
#include "base/file_system.h"
#include "server/membership/member_entry.h"
#include "server/recovery/succession.h"

namespace kvd::server {

enum class FailoverPhase {
  kOrdinary,
  kChosen,     // the next start begins a new epoch with the data of this member
  kUnserved,   // that epoch has begun, but the old cluster may still have a quorum
  kRecovered,  // it has served
  kCancelled,  // it has shut down before it served
  kStopped,    // the member has shut down, and does not start
  kRejoining,  // the same, but it renames its data and joins the recovered member
};
FailoverPhase PhaseOf(const FailoverRecord& record);
bool HasShutDown(const FailoverRecord& record);
// In kChosen and kUnserved.
bool AwaitsFirstService(const FailoverRecord& record);
// Whether the data come from a recovery or a restore of this member, even if it has shut down since.
bool WasRecovered(const FailoverRecord& record);

namespace failover_event {

// An operator wants the member `own_id` to go on without the other `members`.
struct Chosen {
  kvdpb::Standing own;  // with the revision that is known to be committed in its epoch, or 0
  std::vector<Member> members;
  uint64_t own_id = 0;
  std::set<uint64_t> survivors = {};  // the members that have no write which this member lacks
  bool is_forced = false;             // by --force-new-cluster
};
// Its start has applied the whole log, and is about to raise the revision.
struct LogApplied {
  int64_t revision = 0;
};
struct Restored {
  bool is_alone = false;                   // not a restore on each machine
  std::vector<std::string> old_urls = {};  // where the old cluster may run
};
// The first start has found that the old cluster serves.
struct QuorumFound {
  std::string url;
  bool is_alone = false;  // the data have no other member any more
};
// The first start has opened the data.
struct Opened {
  bool is_trusted = false;  // the operator has skipped the search for a quorum
  std::vector<std::string> old_urls = {};
  std::vector<std::string> join_urls = {};
};
// A start with --force-new-cluster that is no recovery.
struct Forced {};
struct Confirmed {};
struct ShutDown {
  kvdpb::Standing own;  // after its last write
  kvdpb::Standing other;
  // In its log; they may have been acknowledged. Nothing if its database is not to be trusted.
  std::optional<int64_t> unapplied_writes = 0;
};
struct Rejoined {};

}  // namespace failover_event

using FailoverEvent =
    std::variant<failover_event::Chosen, failover_event::LogApplied, failover_event::Restored,
                 failover_event::QuorumFound, failover_event::Opened, failover_event::Forced,
                 failover_event::Confirmed, failover_event::ShutDown, failover_event::Rejoined>;
FailoverRecord After(FailoverRecord record, const FailoverEvent& event);

// Why a member with this record exits, and what only its data have.
std::string FailoverMessage(const FailoverRecord& record);

// Returns an empty record if the file does not exist. Errors: kDataLoss if it cannot be parsed; file system
// errors.
absl::StatusOr<FailoverRecord> TryReadFailover(base::FileSystem& fs, const std::string& member_dir);
// Fails only with an error that can pass, and returns an empty record after the others. A start without
// --force-new-cluster reports those.
absl::StatusOr<FailoverRecord> ReadFailover(base::FileSystem& fs, const std::string& member_dir);
absl::Status WriteFailover(base::FileSystem& fs, const std::string& member_dir, const FailoverRecord& record);
// Reads the record, and writes it if the event changes it. Errors: as ReadFailover and WriteFailover.
absl::StatusOr<FailoverRecord> RecordEvent(base::FileSystem& fs, const std::string& member_dir,
                                           const FailoverEvent& event);

}  // namespace kvd::server
