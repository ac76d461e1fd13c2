// Looks for a quorum of the old cluster before a recovery takes effect (decision 48).
//
// Thread-safety: functions of their arguments. They block on the network.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/bootstrap/bootstrap.h"
#include "server/config/config.h"
#include "server/disk/snapshot_file.h"
#include "server/recovery/ancestry.h"

namespace kvd::server {

// The peer URLs at which the cluster from before the recovery in this record may still run.
std::set<std::string> UrlsToAsk(const Config& config, const FailoverRecord& record);

// The first of these peer URLs at which a member of the cluster confirms a quorum; empty if there is none. At
// an address that a library member joins, any cluster counts. Errors: kCancelled.
absl::StatusOr<std::string> FindQuorum(const Config& member, uint64_t cluster_id,
                                       const std::set<std::string>& urls,
                                       const BootstrapEnvironment& environment);

// Asks at all URLs of `ancestry`. As for `kvctl failover`, a member that accepts a connection and gives no
// state may be part of a quorum. That applies to the last known `members` and to those in the settings,
// unless `given_up` has their name or URL, or is nothing. Errors: kFailedPrecondition; errors of the peer TLS
// and of `go_on`.
absl::Status CheckNoQuorum(const Config& member, const Ancestry& ancestry, const std::vector<Member>& members,
                           const std::optional<std::vector<std::string>>& given_up, GoOn go_on);

// For an ordinary restart of the member `own`. A recovery from an older backup on an emptied machine cannot
// list the newest epoch. So the start is refused while another side serves at the address of one of
// `members`, unless their cluster has a leader. Errors: kFailedPrecondition; kCancelled.
absl::Status CheckNoOtherSideServes(const Config& config, const RemoteMember& own,
                                    const Succession& succession, const std::vector<Member>& members,
                                    const BootstrapEnvironment& environment);

}  // namespace kvd::server
