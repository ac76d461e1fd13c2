// Checks that the settings of a member with data fit those data.
//
// Thread-safety: functions of their arguments.
#pragma once

#include "server/bootstrap/bootstrap.h"

namespace kvd::server {

// On a restart: checks that the data directory belongs to this member. `local_id` and `cluster_id` come from
// the log, `members` from the database and the log. kFailedPrecondition if the settings seem to be those of another
// member or cluster, unless --skip-start-checks names that check, and if --read-replica does not fit the member.
absl::Status CheckIdentity(const Config& config, uint64_t local_id, uint64_t cluster_id,
                           const std::vector<Member>& members);

// On a restart at other peer URLs than the cluster knows: whether the member `own` does not run at those. A clone of its
// disk would take over its streams. Errors: kFailedPrecondition, unless --skip-start-checks names this check; kCancelled.
absl::Status CheckIsNoClone(const Config& config, const RemoteMember& own, const std::vector<Member>& members,
                            const BootstrapEnvironment& environment);

}  // namespace kvd::server
