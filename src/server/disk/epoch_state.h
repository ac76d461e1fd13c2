// Finds the state of a member's history (server/membership/epoch.h) from its log and its database. It does not
// depend on the tool that made the data directory, so a restore with etcdutl also begins a history.
//
// Thread-safety: functions of their arguments. They only read.
#pragma once

#include <cstdint>
#include <optional>

#include "server/disk/member_disk.h"
#include "server/membership/epoch.h"

namespace kvd::server {

// The newest history that has a lease in the store; 0 if there is none.
uint64_t NewestEpochIn(const storage::Store& store);

// For a data directory that has no stored state. Nothing if its member has taken part in a cluster, under etcd or
// an earlier kvd. After a restore it reads the whole store. `is_restored`: as in DataVersion.
std::optional<EpochState> FirstEpochState(const MemberDisk::State& state, bool is_restored);

// The history that --force-new-cluster begins. `known`: a further history whose generation it exceeds.
EpochState ForcedEpochState(const MemberDisk::State& state, uint64_t seed, uint64_t known = 0);

}  // namespace kvd::server
