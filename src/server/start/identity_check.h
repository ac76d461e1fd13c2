// Checks that the settings of a member with data fit those data.
//
// Thread-safety: functions of their arguments.
#pragma once

#include "server/bootstrap/bootstrap.h"

namespace kvd::server {

// Checks that the data directory belongs to this member. `local_id` and `cluster_id` come from the log, and
// `members` from the database and the log. Errors: kFailedPrecondition if --read-replica does not fit the
// member, or if the settings seem to be those of another member or cluster and that check is not skipped.
absl::Status CheckIdentity(const Config& config, uint64_t local_id, uint64_t cluster_id,
                           const std::vector<Member>& members, bool is_forced = false);

// For a start at other peer URLs than the cluster knows: checks that the member `own` does not run at the
// known ones, because a clone of its disk would get its streams. Errors: kFailedPrecondition, unless the
// check is skipped; kCancelled.
absl::Status CheckIsNoClone(const Config& config, const RemoteMember& own, const std::vector<Member>& members,
                            const BootstrapEnvironment& environment);

}  // namespace kvd::server
