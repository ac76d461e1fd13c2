// --force-new-cluster: a member goes on as the only member of its cluster, with all data that it holds. For a
// cluster that has lost its quorum for good.
//
// Thread-safety: functions of their arguments, called before the member runs.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "raft/types.h"
#include "server/disk/log_membership.h"
#include "server/disk/member_disk.h"

namespace kvd::server {

// The entries that make `member_id` the only member and a voter, with `peer_urls` (empty: those that it has).
// They have no index and term yet. `membership` is that after the whole log. Errors: kFailedPrecondition if the
// member was removed, or if its data end before it was added.
absl::StatusOr<std::vector<raft::Entry>> PlanNewCluster(LogMembership membership, uint64_t member_id,
                                                        const std::vector<std::string>& peer_urls);

// Appends the entries to the log in one write. All entries of the log then count as committed: any of them may
// have been acknowledged to a client.
absl::Status AppendAsCommitted(std::vector<raft::Entry> entries, MemberDisk::State& state);

}  // namespace kvd::server
