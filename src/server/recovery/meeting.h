// What a member does when it meets members of other histories (decision 48).
//
// A member whose history has superseded another one is *on probation* after each start, and while its side has no leader.
// It stops no member then. Otherwise it *holds*, and the members that it outranks give way to it.
//
// Thread-safety: pure functions.
#pragma once

#include <span>

#include "server/recovery/succession.h"

namespace kvd::server {

// Whether a member with this record is ever on probation. A cluster without a recovery or a copy in its past never is.
bool NeedsProbation(const Succession& succession);

struct Judgement {
  enum class Kind {
    kUndecided,  // it is on probation
    kHolds,
    kGivesWay,  // it stops, and keeps its data
  };
  Kind kind = Kind::kUndecided;
  const kvdpb::Standing* to = nullptr;  // with kGivesWay: one of `met`
};
// `met`: the latest standing of each other member, of any history. `is_complete`: the member has asked each address
// that it knows, and others have had time to call. Two sides never give way to each other.
Judgement Judge(const kvdpb::Standing& own, std::span<const kvdpb::Standing> met, bool is_complete);

// Whether both take writes for one cluster, and neither will give way.
bool AreRivals(const kvdpb::Standing& own, const kvdpb::Standing& other);

// Whether `own` was a survivor in the failover of `other`, and has no later write. It then joins by itself.
bool Rejoins(const kvdpb::Standing& own, const kvdpb::Standing& other);

}  // namespace kvd::server
