// What lies below the parts of a node: the options, the executors, the replica with its state machine, and the network.
// A part gets this value, and by name each other part that it uses. So the includes show how the parts depend on one another.
//
// Thread-safety: that of each field. Ownership: borrows everything from the node.
#pragma once

#include <cstdint>

#include "server/membership/cluster.h"
#include "server/node/node_options.h"
#include "server/node/peers/cluster_access.h"
#include "server/node/peers/peer_network.h"
#include "server/replica/alarms.h"
#include "server/replica/replica.h"

namespace kvd::server {

struct NodeCore {
  const NodeOptions& options;
  const NodeExecutors& executors;
  uint64_t member_id;
  uint64_t cluster_id;
  storage::Store& store;
  const Cluster& cluster;
  const Lessor& lessor;
  const Alarms& alarms;
  const AuthStore& auth;
  Replica& replica;
  PeerNetwork& network;
  ClusterAccess& access;
};

}  // namespace kvd::server
