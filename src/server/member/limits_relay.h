// Tells the page at /ui how the limits stand in the whole cluster. Only the member that has refused a write knows of it, so
// `kvctl status` asks each member. The page cannot do that: it may not reach them, and its login goes to its own member only.
//
// Threads: call it before the door and the peer port start. Ownership: both borrow all arguments.
#pragma once

namespace kvd::base {
class Executor;
}
namespace kvd::net {
class FrontDoor;
}

namespace kvd::server {

class Gate;
class PeerLink;

// Serves POST /ui/limits at `door`, and responds to the relays of other members on `worker`. The response is
// {"all": LimitsResponse, "missing": [names of members that gave no figures]}. It has the limits that the caller may see, each
// with the worst state and the sums of the members. Errors are those of /v3/kvd/limits.
void RelayLimits(net::FrontDoor& door, PeerLink& peers, Gate& gate, base::Executor& worker);

}  // namespace kvd::server
