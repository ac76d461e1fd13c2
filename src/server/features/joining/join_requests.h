// Adds members that ask for it themselves: those that start with --initial-cluster-state=auto and have no data.
// They send POST /members/join to the peer port, as {"id":…,"peerURLs":[…]}. The ID is the one that the cluster has
// had for the sender, or 0. A read replica sends the same to kJoinAsReplicaPath.
//
// A member gets all keys. So while authentication is on, the sender needs a verified peer certificate, the login of an
// administrator in its request, or peer URLs that an administrator has added, and at which no member has run yet.
//
// Thread-safety: Serve may be called from any thread. Ownership: borrows the parts, which must outlive the
// requests under way.
#pragma once

#include <atomic>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/executor.h"
#include "base/mutex.h"
#include "server/auth/auth_store.h"
#include "server/membership/cluster.h"
#include "server/membership/initial_members.h"
#include "server/node/cluster/membership_changes.h"
#include "server/node/failover/failover.h"
#include "server/node/peers/cluster_access.h"
#include "server/node/peers/peer_network.h"

namespace kvd::server {

class JoinRequests {
 public:
  // If `initial_members` is empty and not open, only the survivors of a failover are admitted.
  JoinRequests(InitialMemberList initial_members, const Cluster& cluster, const PeerNetwork& network,
               ClusterAccess& access, MembershipChanges& members, const Failover& failover,
               const AuthStore& auth, base::Executor& passwords)
      : initial_members_(std::move(initial_members)),
        cluster_(cluster),
        network_(network),
        access_(access),
        members_(members),
        failover_(failover),
        auth_(auth),
        passwords_(passwords) {}

  // Adds the sender as a learner with a new ID, and responds with all members. A member with the same peer URLs is
  // removed first, because the sender may have voted under its ID. In a store with a token, a learner that is in the
  // way is removed once it has been unreachable for ten seconds. The HTTP statuses of a refusal:
  //
  //   401  the sender needs a login
  //   409  a member with these peer URLs is connected, so it is another process
  //   412  the sender's login, token or role is wrong, or the initial members would no longer be a majority
  //   503  the sender should try again
  void Serve(const PeerRequest& request, PeerReceiver::Respond respond);
  // kBecomeReplicaPath: the learner with the ID in the body becomes a read replica. This needs no `auto`, because
  // an operator has added the learner. The response is as above.
  void ServeBecomeReplica(const PeerRequest& request, PeerReceiver::Respond respond);

 private:
  struct Login {
    std::string user, password;
  };

  bool WasAdded(const Member& sender) const;
  void AdmitWithLogin(const Member& sender, Login login, PeerReceiver::Respond respond);
  void Admit(const Member& sender, PeerReceiver::Respond respond);
  void Add(const Member& sender, PeerReceiver::Respond respond);
  void MakeWay(PeerReceiver::Respond respond);

  const InitialMemberList initial_members_;
  const Cluster& cluster_;
  const PeerNetwork& network_;
  ClusterAccess& access_;
  MembershipChanges& members_;
  const Failover& failover_;
  const AuthStore& auth_;
  base::Executor& passwords_;
  std::atomic<bool> is_hashing_{false};  // anybody can ask, so no queue may form

  struct Absence {
    uint64_t learner = 0;
    base::Nanos since{0};
    base::Nanos last_seen{0};
  };
  mutable base::Mutex mutex_;
  Absence absent_ ABSL_GUARDED_BY(mutex_);
  // The peer URLs of added members, by ID, from their removal until they have a new ID.
  std::map<uint64_t, std::vector<std::string>> vacated_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::server
