// Recognises a voter that was added to a cluster of one and has not started (decision 30).
//
// The state has no field for the earlier membership, and members of etcd would not accept one. So the ID of such a
// member carries a mark: its lower half is a checksum of its upper half, of the sole voter's ID, and of the number of
// removed members. While the mark holds, no member has been removed. So every membership since then had the first
// voter in each quorum, if these two are the only voters now.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>

#include "server/membership/cluster.h"

namespace kvd::server {

// The ID for a new member: `id` with the mark if the local member is the sole voter, else `id`.
uint64_t MarkIfSecondVoter(const ClusterView& view, uint64_t id);

// The other one of exactly two voters, if it has the local member's mark and has not started. Else 0.
uint64_t UnstartedSecondVoter(const ClusterView& view);

}  // namespace kvd::server
