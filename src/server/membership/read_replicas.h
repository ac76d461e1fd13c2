// Read replicas: learners that serve clients and are never promoted (decision 31). The role is a field of the
// member's entry.
//
// Thread-safety: pure functions.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>

#include "absl/status/status.h"
#include "server/membership/cluster.h"

namespace kvd::server {

// On the peer port (server/features/joining/join_requests.h). Older versions would ignore a field of /members/join, so these
// requests have paths of their own.
inline constexpr std::string_view kJoinAsReplicaPath = "/members/join-as-replica";
inline constexpr std::string_view kBecomeReplicaPath = "/members/become-replica";

bool IsReadReplica(const ClusterView& view, uint64_t id);
size_t CountReadReplicas(const ClusterView& view);

// Whether a process with or without --read-replica may run as `member`. A plain learner may become a read replica.
// Errors: kFailedPrecondition, with a text for the operator.
absl::Status CheckRole(const Member& member, bool read_replica);

// The members whose responses count when a member decides something about the cluster: all but the read replicas.
// The local member always stays.
std::shared_ptr<const ClusterView> WithoutOtherReplicas(std::shared_ptr<const ClusterView> view);

}  // namespace kvd::server
