// The rules of a recovery, whether its data come from a survivor, an archive or a backup file (decision 48).
//
// Thread-safety: functions of their arguments. The search for a quorum blocks on the network.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/bootstrap/bootstrap.h"
#include "server/config/config.h"
#include "server/recovery/past.h"
#include "server/restore/restored_member.h"

namespace kvd::server {

// All that the machine of a restore has read.
struct Evidence {
  BackupFacts source;
  Past source_archive = {};     // empty for a backup file
  bool is_own_archive = false;  // the source is the member's --backup-to
  Past old_data = {};
  std::vector<const archive::Timeline*> own_timelines = {};  // of --backup-to
};
// The past of the cluster of `member`, with its ID. Of another cluster's data, only revision and term count.
Past PastOf(const Config& member, const Evidence& evidence);

// The record of a history that supersedes all of `past`, and begins at `revision`.
Succession SuccessionAfter(Past past, uint64_t history, int64_t revision);
// The record of a restore on each machine, which supersedes no further history.
Succession InheritedSuccession(const Past& past);

// The first revision of a successor. `highest`: of its past. Errors: kOutOfRange if no revision is left.
absl::StatusOr<int64_t> RevisionAfter(int64_t highest, archive::WallTime now);
// The Raft term of a member whose revision was raised to `revision`. `highest`: the highest term of its past.
raft::Term TermAfter(uint64_t highest, int64_t revision, archive::WallTime now);

// The first of these peer URLs at which a member of the cluster confirms a quorum; empty if there is none. At an address
// that a library member joins, any cluster counts. Errors: kCancelled.
absl::StatusOr<std::string> FindQuorum(const Config& member, uint64_t cluster_id, std::set<std::string> urls,
                                       const BootstrapEnvironment& environment);
// Errors: kFailedPrecondition if FindQuorum finds one in `past`; errors of the peer TLS and of `go_on`.
absl::Status CheckNoQuorum(const Config& member, const Past& past, GoOn go_on);

// `member` as the only voter of the cluster of `past`. `seed`: for its member ID.
RestoredIdentity SuccessorIdentity(const Config& member, const Past& past, uint64_t seed);
// What it begins with, if its source has the revision `in_backup`. `given_raise`: the operator's, if any. `seed`: for
// the ID of its history. Errors: as RevisionAfter.
absl::StatusOr<FirstState> FirstStateOfSuccessor(const Past& past, int64_t in_backup,
                                                 std::optional<int64_t> given_raise, archive::WallTime now,
                                                 uint64_t seed);
// The same for one of the members that are restored on each machine.
FirstState FirstStateOfVoter(const Past& past, int64_t in_backup, int64_t raise, archive::WallTime now);

// Lets the next start of a stopped member take over, as `kvctl failover` does for a running one. Returns the last revision
// of its data. Errors: kUnavailable if it runs; kFailedPrecondition if it cannot take over; errors of CheckNoQuorum, and of
// reading its data.
absl::StatusOr<int64_t> FailOverStopped(const Config& member, GoOn go_on);

}  // namespace kvd::server
