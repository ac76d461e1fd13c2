// What a member does when it meets a member of another history (decision 48).
//
// A record lists only histories that are older than its own, and never changes. So each member can judge alone, by a
// standing of any age, and two sides that have served never stop for each other.
//
// Thread-safety: pure functions.
#pragma once

#include <string_view>

#include "server/recovery/succession.h"

namespace kvd::server {

// Whether `own` shuts down, and keeps its data. `responds_at`: the URL at which it has reached `other`; empty
// if `other` has called.
bool MustShutDown(const kvdpb::Standing& own, const kvdpb::Standing& other, std::string_view responds_at);

// Whether both take writes for one cluster: a split brain. That lasts unless one of them gives way.
bool AreRivals(const kvdpb::Standing& own, const kvdpb::Standing& other);

// Whether `other`, which responds at the address of a member, bars the start of `own` while the cluster of
// `own` has no leader. It reads only the cluster ID, the history and the record of `own`.
bool BarsStart(const kvdpb::Standing& own, const kvdpb::Standing& other);

}  // namespace kvd::server
