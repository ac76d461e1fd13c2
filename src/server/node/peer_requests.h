// Passes requests to the peer port on to the part of the node that answers them (peer_paths.h).
//
// Thread-safety: AddPath before the node starts; Serve on any thread. Ownership: borrows the parts.
#pragma once

#include <functional>
#include <map>
#include <string_view>
#include <utility>

#include "server/membership/cluster.h"
#include "server/node/cluster/cluster_version.h"
#include "server/node/cluster/membership_changes.h"
#include "server/node/integrity/integrity.h"
#include "server/node/lease_keeper.h"
#include "server/node/peers/peer_network.h"
#include "server/watch/watch_hub.h"

namespace kvd::server {

class Problems;
class ServiceState;

class PeerRequests {
 public:
  struct Parts {
    const HeaderSource& header;
    const Cluster& cluster;
    HashQueue& hashes;
    DigestRecorder& digests;
    MembershipChanges& members;
    SnapshotTransfer& snapshots;
    const ServiceState& service;
    const Problems& problems;
    LeaseKeeper& leases;
    ClusterVersion& version;
    bool can_fence;  // see MemberHash
  };
  using Handler = std::function<void(const PeerRequest&, PeerReceiver::Respond)>;
  explicit PeerRequests(const Parts& parts) : parts_(parts) {}

  // `path` is one of peer_path::kAll. The handler checks the method itself.
  void AddPath(std::string_view path, Handler handler) { handlers_[path] = std::move(handler); }
  // `respond` is called once, on any thread.
  void Serve(const PeerRequest& request, PeerReceiver::Respond respond);

 private:
  void ServeHashKv(const PeerRequest& request, PeerReceiver::Respond respond);

  const Parts parts_;
  std::map<std::string_view, Handler> handlers_;
};

}  // namespace kvd::server
