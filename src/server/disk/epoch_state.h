// Finds the state of a member's epoch (server/membership/epoch.h) from its log and its database. The result
// does not depend on the tool that made the data directory, so a restore with etcdutl also begins a new
// epoch.
//
// Thread-safety: functions of their arguments. They only read.
#pragma once

#include <cstdint>
#include <optional>

#include "server/disk/member_disk.h"
#include "server/membership/epoch.h"

namespace kvd::server {

// The newest epoch that has a lease in the store; 0 if there is none.
uint64_t NewestEpochIn(const storage::Store& store);

// Returns the state for a data directory that has none stored. Returns nothing if its member has already
// taken part in a cluster, for example as a member of etcd. After a restore it reads the whole store.
// `is_restored`: as in DataVersion.
std::optional<EpochState> FirstEpochState(const MemberDisk::State& state, bool is_restored);

// Returns the epoch that --force-new-cluster begins. Its generation also exceeds that of the epoch `known`.
EpochState ForcedEpochState(const MemberDisk::State& state, uint64_t seed, uint64_t known = 0);

}  // namespace kvd::server
