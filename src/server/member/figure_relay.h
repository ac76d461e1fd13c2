// Gets the metrics and the recent load of other members for the page at /ui, over the peer ports. Those members refuse a page
// at an address that they do not know, such as that of an SSH tunnel, and the browser may not reach them at all.
//
// Threads: call it before the door and the peer port start. Ownership: both borrow all arguments.
#pragma once

namespace kvd::base {
class Executor;
class MetricRegistry;
}  // namespace kvd::base
namespace kvd::net {
class FrontDoor;
}

namespace kvd::server {

class ClusterGate;
class PeerLink;
class RecentLoad;

// Serves GET /ui/members/ID/metrics and /ui/members/ID/ui/recent.json at `door`, and responds to the relays of other members
// on `worker`. Status 502: that member does not respond, or has no relay.
void RelayFigures(net::FrontDoor& door, PeerLink& peers, const ClusterGate& cluster,
                  base::MetricRegistry& metrics, RecentLoad& load, base::Executor& worker);

}  // namespace kvd::server
