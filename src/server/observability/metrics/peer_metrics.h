// The metrics of the connections to the other members, under etcd's names.
//
// Thread-safety: any thread, several at once.
#pragma once

namespace kvd::base {
class MetricSink;
}

namespace kvd::server {

class Node;
class PeerLink;

void CollectPeerMetrics(const Node& node, const PeerLink& peers, base::MetricSink& sink);

}  // namespace kvd::server
