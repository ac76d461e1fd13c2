// --host-whitelist and --cors: which host names plain HTTP requests may use, and which web pages may use the member.
//
// A page is served if it is the member's own, or if --cors lists it. Anybody can point a name of their own at the member
// (DNS rebinding). So without TLS, the member's own page is only at an IP address, at localhost, and at the names of its settings.
// The page of another member may ask only for what /ui shows of this one.
//
// Threads: call these before the front door starts. Ownership: the door borrows the gate.
#pragma once

#include <string>
#include <vector>

namespace kvd::net {
class FrontDoor;
struct HttpRequest;
}  // namespace kvd::net

namespace kvd::server {

class ClusterGate;

struct AccessRules {
  std::vector<std::string> hosts;      // --host-whitelist; empty or "*": all
  std::vector<std::string> origins;    // --cors; "*": all
  std::vector<std::string> own_names;  // the hosts of the member's URLs
};

// For the client ports. Requests without TLS for another host get status 421, and those of a foreign page 403.
void ControlAccess(net::FrontDoor& door, AccessRules rules, const ClusterGate& cluster);
// For the metrics ports, which take every host name and send no CORS headers, as in etcd.
void RefuseForeignPages(net::FrontDoor& door, AccessRules rules);

// Whether the request has no origin, the origin that it is sent to, or one that `origins` has by name.
bool IsTrustedOrigin(const net::HttpRequest& request, const std::vector<std::string>& origins);

}  // namespace kvd::server
