// The members whose digests have differed from those of this member, and have not agreed since. A difference must outlast
// a request that fails, and an agreement at an index before it. Each change is logged.
//
// Thread-compatible.
#pragma once

#include <cstdint>
#include <map>

#include "base/clock.h"
#include "server/membership/cluster.h"
#include "server/node/state_digest.h"

namespace kvd::server {

class KnownDifferences {
 public:
  struct Difference {
    uint64_t index = 0;         // at which it was first found
    base::Nanos last_found{0};  // on the monotonic clock
    bool overruled = false;     // a full comparison has shown that this member has the data of the majority
  };

  // Notes the result of a comparison. Both digests have the same index.
  void Record(uint64_t member, const StateDigest& own, const StateDigest& theirs, base::Nanos now);
  // For a member that no longer has digests.
  void Forget(uint64_t member) { differences_.erase(member); }
  void ForgetRemovedMembers(const ClusterView& view);
  void OverruleAll();

  // Null if none is known. Valid until the next change.
  const Difference* Of(uint64_t member) const;
  // An agreement below this index says nothing about at least one difference. 0 if none is known.
  uint64_t HighestIndex() const;

 private:
  std::map<uint64_t, Difference> differences_;
};

}  // namespace kvd::server
