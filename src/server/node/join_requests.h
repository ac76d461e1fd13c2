// Adds members that ask for it themselves: those that start with --initial-cluster-state=auto and have no data.
// They send POST /members/join to the peer port, with their peer URLs as {"id":0,"peerURLs":[…]}.
//
// Thread-safety: Serve may be called from any thread. Ownership: borrows the parts, which must outlive the
// requests under way.
#pragma once

#include <string>
#include <vector>

#include "server/membership/cluster.h"
#include "server/node/membership_changes.h"
#include "server/node/peer_network.h"

namespace kvd::server {

class JoinRequests {
 public:
  // `allowed`: otherwise every request is refused.
  JoinRequests(bool allowed, const Cluster& cluster, const PeerNetwork& network, MembershipChanges& members)
      : allowed_(allowed), cluster_(cluster), network_(network), members_(members) {}

  // Adds the sender as a learner and answers with all members. If the cluster has a member with the same peer URLs, that
  // member has lost its data; it is removed first. But a member that is connected is another process, and the
  // request is refused.
  void Serve(const PeerRequest& request, PeerReceiver::Respond respond);

 private:
  void Add(const std::vector<std::string>& peer_urls, PeerReceiver::Respond respond);

  const bool allowed_;
  const Cluster& cluster_;
  const PeerNetwork& network_;
  MembershipChanges& members_;
};

}  // namespace kvd::server
