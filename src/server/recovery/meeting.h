// Whether a member gives way to a member of another history (decision 48).
//
// The order of two sides follows from facts that do not change while both exist. So each member can judge alone, by a
// standing of any age, and two sides never give way to each other.
//
// Thread-safety: pure functions.
#pragma once

#include <set>
#include <string>

#include "server/recovery/succession.h"

namespace kvd::server {

// What a member knows when it judges another one.
struct Meeting {
  const kvdpb::Standing& own;
  const kvdpb::Standing& other;
  std::string responds_at;  // the URL at which the member has reached `other`; empty if `other` has called
  // The URLs that the member has called, and at which no member of its own history is connected or has responded.
  const std::set<std::string>& vacant;
  bool may_found_beside = false;  // the operator has skipped the checks of a founding
};
// Whether `own` stops, and keeps its data.
bool GivesWay(const Meeting& meeting);

// Whether both take writes for one cluster. That lasts unless one of them gives way.
bool AreRivals(const kvdpb::Standing& own, const kvdpb::Standing& other);

// Whether `own` was a survivor in the failover of `other`, and has no later write. It then joins by itself.
bool Rejoins(const kvdpb::Standing& own, const kvdpb::Standing& other);

}  // namespace kvd::server
