// Members that are fenced, because their data differ from those of the majority (digest_check.h and
// corruption_check.h in server/node). A fenced member serves no client until its data agree again.
//
// etcd has only the alarm CORRUPT, and under it every member refuses every write. Members of kvd therefore do not put
// it into the log for a member that can fence itself: a member is fenced while the lease with its ID exists.
// Members of etcd keep such a lease like any other, and apply all entries as before, also when they join later
// and apply the log from its beginning.
//
// A client of an etcd member can grant such a lease too, and a backup may have one. So a member verifies its fence
// (server/node/integrity/fence_guard.h). A member with all comparisons turned off ignores it; the leader raises the alarm for
// such a member.
//
// Thread-safety: functions of their arguments.
#pragma once

#include <cstdint>
#include <string>

#include "server/membership/reserved_ids.h"

namespace kvd::server {

class Lessor;

constexpr int64_t FenceOf(uint64_t member) {
  return kFenceLeases | static_cast<int64_t>(member & 0x7fffffff);
}

// The LeaseGrantRequest that fences a member, and the LeaseRevokeRequest that ends its fence.
std::string FenceGrantRequest(uint64_t member);
std::string FenceRevokeRequest(uint64_t member);

bool IsFenced(const Lessor& lessor, uint64_t member);

}  // namespace kvd::server
