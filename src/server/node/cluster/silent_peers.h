// Judges members of etcd, which send no greeting (server/membership/epoch.h), by their member
// list. It is for a peer that has not published itself in this member's epoch. If the peer's own list says that
// it has, its data are those of another epoch: it has missed a restore, for example.
//
// Thread-safety: thread-safe. Ownership: borrows everything; the network and the executors must have stopped
// before it is destroyed.
#pragma once

#include <cstdint>
#include <map>
#include <optional>

#include "absl/base/thread_annotations.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "server/membership/cluster.h"
#include "server/membership/epoch.h"
#include "server/node/peers/cluster_access.h"

namespace kvd::server {

// A restore gives the members their names, but only a member that runs publishes client URLs. `member` may be null.
inline bool HasRun(const Member* member) {
  return member != nullptr && !member->client_urls.empty();
}

class SilentPeers {
 public:
  SilentPeers(const Cluster& members, ClusterAccess& cluster, base::Clock& clock)
      : members_(members), cluster_(cluster), clock_(clock) {}

  // The latest result for a member of the cluster; asks it again if that is old. kUndecided until there is a
  // result, but for ten seconds at most: the peer may be needed for a quorum. `blank`: of this member.
  Kinship Judge(const Member& peer, bool blank);

 private:
  struct Finding {
    Kinship kinship = Kinship::kUndecided;
    base::Nanos first_asked{0};  // since the peer has been trying without a pause
    base::Nanos last_tried{0};
    std::optional<base::Nanos> next_question = base::Nanos(0);  // nothing: one is under way
  };

  void OnMembers(uint64_t peer, bool blank, const absl::StatusOr<PeerAnswer>& response);
  // Nothing: the question has failed.
  void Conclude(uint64_t peer, std::optional<Kinship> kinship);

  const Cluster& members_;
  ClusterAccess& cluster_;
  base::Clock& clock_;
  base::Mutex mutex_;
  std::map<uint64_t, Finding> findings_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::server
