// Asks a member for the ID of its epoch, within etcd's Status call (common/formats/status_epoch.h).
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>

#include "etcdserverpb/rpc.pb.h"

namespace kvd::ctl {

etcdserverpb::StatusRequest StatusRequestWithEpoch();
// Returns 0 for a member of etcd, and for a member that does not know its epoch yet.
uint64_t EpochIn(const etcdserverpb::StatusResponse& response);

}  // namespace kvd::ctl
