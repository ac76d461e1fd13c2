// --host-whitelist and --cors, as in etcd: which host names plain HTTP requests may use, and which web pages
// may read the responses.
#pragma once

#include <string>
#include <vector>

namespace kvd::net {
class FrontDoor;
struct HttpRequest;
}  // namespace kvd::net

namespace kvd::server {

// Requests without TLS for another host than `hosts` get status 421. Web pages from `origins` may read
// responses, and open WebSockets. An empty list, and one with "*", allows everything. Call it before the front door starts.
void ControlAccess(net::FrontDoor& door, std::vector<std::string> hosts, std::vector<std::string> origins);

// Whether the request comes from no web page, from one of this member, or from one that `origins` has by name.
bool IsTrustedOrigin(const net::HttpRequest& request, const std::vector<std::string>& origins);

}  // namespace kvd::server
