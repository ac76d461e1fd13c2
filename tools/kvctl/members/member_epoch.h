// Asks a member for its history ID, within etcd's Status call (common/formats/status_epoch.h).
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>

#include "etcdserverpb/rpc.pb.h"

namespace kvd::ctl {

etcdserverpb::StatusRequest StatusRequestWithEpoch();
// 0 for a member of etcd or of an earlier kvd, and for one that does not know its history yet.
uint64_t EpochIn(const etcdserverpb::StatusResponse& response);

}  // namespace kvd::ctl
