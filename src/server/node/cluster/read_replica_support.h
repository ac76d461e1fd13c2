// Asks the members whether they support read replicas. Members of etcd would count replicas
// against --max-learners when they apply the log, and would then have other members than the rest.
//
// Thread-safety: may be called from any thread. Ownership: borrows `cluster` during the call.
#pragma once

#include "absl/functional/any_invocable.h"
#include "server/membership/cluster.h"
#include "server/node/peers/cluster_access.h"

namespace kvd::server {

// Calls `done` once, on any thread. Errors: kReadReplicasNotSupported; kUnhealthy if a member does not respond and
// the cluster has no read replica yet, which would show that the member has been asked before.
void CheckReadReplicaSupport(const ClusterView& view, ClusterAccess& cluster,
                             absl::AnyInvocable<void(Error)> done);

}  // namespace kvd::server
