// Passes requests to the peer port on to the part of the node that answers them (peer_paths.h).
//
// Thread-safety: Serve may be called from any thread. Ownership: borrows the parts.
#pragma once

#include "server/features/joining/join_requests.h"
#include "server/membership/cluster.h"
#include "server/node/cluster/cluster_version.h"
#include "server/node/cluster/membership_changes.h"
#include "server/node/integrity/hash_queue.h"
#include "server/node/lease_keeper.h"
#include "server/node/peers/peer_network.h"
#include "server/watch/watch_hub.h"

namespace kvd::server {

class DigestRecorder;
class PreferredLeader;
class Problems;
class Repair;
class ServiceState;

class PeerRequests {
 public:
  struct Parts {
    const HeaderSource& header;
    const Cluster& cluster;
    HashQueue& hashes;
    DigestRecorder& digests;
    MembershipChanges& members;
    JoinRequests& joins;
    Failover& failover;
    Repair& repair;
    SnapshotTransfer& snapshots;
    const ServiceState& service;
    const Problems& problems;
    LeaseKeeper& leases;
    PreferredLeader& leadership;
    ClusterVersion& version;
    bool can_fence;  // see MemberHash
  };
  explicit PeerRequests(const Parts& parts) : parts_(parts) {}

  // `respond` is called once, on any thread.
  void Serve(const PeerRequest& request, PeerReceiver::Respond respond);

 private:
  void ServeHashKv(const PeerRequest& request, PeerReceiver::Respond respond);

  const Parts parts_;
};

}  // namespace kvd::server
