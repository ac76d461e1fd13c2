// What a member does in a split brain, when it reaches a member of another cluster epoch (decision 48).
//
// The record of a recovery lists only older epochs, and never changes. So each member can judge alone, by a
// status message of any age, and two sides that have served never both shut down.
//
// Thread-safety: pure functions.
#pragma once

#include <string_view>

#include "server/recovery/succession.h"

namespace kvd::server {

// Whether `own` shuts down, and keeps its data. `responds_at`: the URL at which it has reached `other`; empty
// if `other` has called.
bool MustShutDown(const kvdpb::Standing& own, const kvdpb::Standing& other, std::string_view responds_at);

// Whether both take writes for one cluster: a split brain. That lasts unless one of them shuts down.
bool AreRivals(const kvdpb::Standing& own, const kvdpb::Standing& other);

// Whether `other`, which responds at the address of a member, bars the start of `own` while the cluster of
// `own` has no leader. It reads only the cluster ID, the epoch and the record of `own`.
bool BarsStart(const kvdpb::Standing& own, const kvdpb::Standing& other);

}  // namespace kvd::server
