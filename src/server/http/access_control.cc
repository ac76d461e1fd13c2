#include "server/http/access_control.h"

#include <memory>
#include <utility>

#include "absl/algorithm/container.h"
#include "base/log.h"
#include "base/strings.h"
#include "net/front_door.h"
#include "net/log_limit.h"

namespace kvd::server {
namespace {

constexpr int kForbidden = 403;
constexpr int kMisdirectedRequest = 421;

bool AllowsAll(const std::vector<std::string>& list) {
  return list.empty() || absl::c_linear_search(list, "*");
}

// "host:port" or "[address]:port" without the port.
std::string_view HostOf(std::string_view authority) {
  if (authority.starts_with('[')) return authority.substr(1, authority.find(']') - 1);
  const size_t colon = authority.find(':');
  return authority.find(':', colon + 1) == std::string_view::npos ? authority.substr(0, colon) : authority;
}

void RefuseAccess(net::HttpCall& call, int status, std::string text) {
  call.Reply({.status = status,
              .headers = {{"Content-Type", "text/plain; charset=utf-8"}},
              .body = std::move(text)});
}

}  // namespace

bool IsTrustedOrigin(const net::HttpRequest& request, const std::vector<std::string>& origins) {
  const std::string_view origin = request.Header("origin");
  const size_t scheme = origin.find("://");
  return origin.empty() || (scheme != std::string_view::npos && (origin.substr(scheme + 3) == request.host ||
                                                                 absl::c_linear_search(origins, origin)));
}

void ControlAccess(net::FrontDoor& door, std::vector<std::string> hosts, std::vector<std::string> origins) {
  const bool any_host = AllowsAll(hosts);
  const bool any_origin = AllowsAll(origins);
  auto log_limit = std::make_shared<net::LogLimit>();
  door.SetHttpFilter([hosts = std::move(hosts), any_host, origins = std::move(origins), any_origin,
                      log_limit = std::move(log_limit)](const std::shared_ptr<net::HttpCall>& call) {
    const net::HttpRequest& request = call->request();
    const std::string_view host = HostOf(request.host);
    if (!any_host && !request.secure && !absl::c_linear_search(hosts, host)) {
      if (log_limit->Allow(call->executor().clock().Monotonic())) {
        KVD_LOG(kWarn, "rejecting HTTP request to prevent DNS rebinding attacks",
                {"host", host.substr(0, net::LogLimit::kMaxTextBytes)});
      }
      RefuseAccess(*call, kMisdirectedRequest,
                   "the Host header of the request is not allowed here: use TLS, or add the name to "
                   "--host-whitelist\n");
      return true;
    }
    // A browser lets every page read the messages of a WebSocket.
    if (!any_origin && request.AsksForWebSocket() && !IsTrustedOrigin(request, origins)) {
      if (log_limit->Allow(call->executor().clock().Monotonic())) {
        KVD_LOG(kWarn, "rejecting a WebSocket of an origin that --cors does not list",
                {"origin", request.Header("origin").substr(0, net::LogLimit::kMaxTextBytes)});
      }
      RefuseAccess(*call, kForbidden,
                   "the Origin header of the WebSocket is not allowed here: add it to --cors\n");
      return true;
    }
    const std::string_view origin = any_origin ? "*" : request.Header("origin");
    if (any_origin || absl::c_linear_search(origins, origin)) {
      call->AddHeader("Access-Control-Allow-Methods", "POST, GET, OPTIONS, PUT, DELETE");
      call->AddHeader("Access-Control-Allow-Origin", origin);
      call->AddHeader("Access-Control-Allow-Headers", "accept, content-type, authorization");
    }
    if (request.method != "OPTIONS") return false;
    call->Reply({});
    return true;
  });
}

}  // namespace kvd::server
