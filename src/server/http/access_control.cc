#include "server/http/access_control.h"

#include <arpa/inet.h>

#include <memory>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "base/log.h"
#include "base/strings.h"
#include "net/front_door.h"
#include "net/log_limit.h"
#include "server/gate/cluster_gate.h"

namespace kvd::server {
namespace {

constexpr int kForbidden = 403;
constexpr int kMisdirectedRequest = 421;
// What the page at /ui asks of other members.
constexpr std::string_view kFigurePaths[] = {"/metrics", "/ui/recent.json", "/v3/kvd/top",
                                             "/v3/kvd/problems"};
// Some monitors send all headers of a browser.
constexpr std::string_view kProbePaths[] = {"/health", "/livez", "/readyz", "/version"};

bool HasWildcardEntry(const std::vector<std::string>& list) {
  return absl::c_linear_search(list, "*");
}

// "host:port" or "[address]:port" without the port.
std::string_view HostOf(std::string_view authority) {
  if (authority.starts_with('[')) return authority.substr(1, authority.find(']') - 1);
  const size_t colon = authority.find(':');
  return authority.find(':', colon + 1) == std::string_view::npos ? authority.substr(0, colon) : authority;
}

// Empty for the origin "null".
std::string_view AuthorityOf(std::string_view origin) {
  const size_t scheme = origin.find("://");
  return scheme == std::string_view::npos ? "" : origin.substr(scheme + 3);
}

// As a browser writes it: in lower case, and without the default port or a slash.
std::string AsOrigin(std::string_view url) {
  std::string origin = absl::AsciiStrToLower(base::ToAbsl(url));
  if (origin.ends_with('/')) origin.pop_back();
  const std::string_view port = origin.starts_with("https:") ? ":443" : ":80";
  if (origin.ends_with(port)) origin.resize(origin.size() - port.size());
  return origin;
}

bool ListsOrigin(const std::vector<std::string>& urls, std::string_view origin) {
  return absl::c_any_of(
      urls, [wanted = AsOrigin(origin)](const std::string& url) { return AsOrigin(url) == wanted; });
}

bool IsOwnHost(const std::string& host, const AccessRules& rules) {
  const auto is_it = [&host](const std::string& name) { return absl::EqualsIgnoreCase(name, host); };
  in6_addr address{};
  return inet_pton(AF_INET, host.c_str(), &address) == 1 ||
         inet_pton(AF_INET6, host.c_str(), &address) == 1 || host == "localhost" ||
         host.ends_with(".localhost") || absl::c_any_of(rules.own_names, is_it) ||
         (host != "*" && absl::c_any_of(rules.hosts, is_it));
}

// The origin of the page that has sent the request. Empty for a client that is no browser.
std::string PageOf(const net::HttpRequest& request, const AccessRules& rules) {
  const std::string_view origin = request.Header("origin");
  const bool is_mozilla = request.Header("user-agent").starts_with("Mozilla/");
  // Libraries send an origin with a WebSocket too. A page cannot change the User-Agent of one.
  if (request.AsksForWebSocket() && !is_mozilla &&
      (rules.origins.empty() || IsTrustedOrigin(request, rules.origins)))
    return "";
  if (!origin.empty()) return std::string(origin);
  // A GET has no origin if the page is at the same host, or cannot read the response. PowerShell is "Mozilla" too.
  const auto is_probe = [&request](std::string_view path) { return request.path.starts_with(path); };
  if (!is_mozilla || request.Header("accept-language").empty() || absl::c_any_of(kProbePaths, is_probe))
    return "";
  // Browsers send this header only to https and localhost, where no name is rebound. A proxy may have ended TLS.
  if (request.secure || !request.Header("sec-fetch-site").empty()) return "";
  return base::StrCat("http://", request.host);
}

bool IsOwnPage(std::string_view page, const net::HttpRequest& request, const AccessRules& rules) {
  // This header also holds behind a proxy that rewrites Host, or ends TLS. No page can set it.
  const bool is_vouched = request.Header("sec-fetch-site") == "same-origin";
  const std::string_view authority = AuthorityOf(page);
  if (authority != request.host && !is_vouched) return false;
  return (page.starts_with("https://") && (request.secure || is_vouched)) ||
         IsOwnHost(std::string(HostOf(authority)), rules);
}

bool IsPageOfMember(std::string_view page, const ClusterGate& cluster) {
  const std::shared_ptr<const ClusterView> view = cluster.View();
  return absl::c_any_of(view->members,
                        [page](const auto& member) { return ListsOrigin(member.second.client_urls, page); });
}

// Browsers ask for these with an origin. They hold no data, and they tell the user what to do about a proxy that hides the host.
bool IsScriptOfPage(const net::HttpRequest& request) {
  return request.method == "GET" && request.path.starts_with("/ui/") && request.path.ends_with(".js");
}

void RefuseAccess(net::HttpCall& call, int status, std::string text) {
  call.Reply(
      {.status = status,
       .headers = {{"Content-Type", "text/plain; charset=utf-8"}, {"X-Content-Type-Options", "nosniff"}},
       .body = std::move(text)});
}

// Each of these returns whether it has responded.
bool RefuseOtherHost(net::HttpCall& call, const AccessRules& rules, net::LogLimit& log_limit) {
  const std::string_view host = HostOf(call.request().host);
  if (rules.hosts.empty() || HasWildcardEntry(rules.hosts) || call.request().secure ||
      absl::c_linear_search(rules.hosts, host))
    return false;
  if (log_limit.Allow(call.executor().clock().Monotonic())) {
    KVD_LOG(kWarn, "rejecting HTTP request to prevent DNS rebinding attacks",
            {"host", host.substr(0, net::LogLimit::kMaxTextBytes)});
  }
  RefuseAccess(
      call, kMisdirectedRequest,
      "the Host header of the request is not allowed here: use TLS, or add the name to --host-whitelist\n");
  return true;
}

bool RefuseForeignPage(net::HttpCall& call, const AccessRules& rules, net::LogLimit& log_limit) {
  const std::string page = PageOf(call.request(), rules);
  if (page.empty() || HasWildcardEntry(rules.origins) || ListsOrigin(rules.origins, page) ||
      IsOwnPage(page, call.request(), rules))
    return false;
  const std::string_view shown = std::string_view(page).substr(0, net::LogLimit::kMaxTextBytes);
  if (log_limit.Allow(call.executor().clock().Monotonic()))
    KVD_LOG(kWarn, "rejecting a request of a web page that --cors does not list", {"origin", shown});
  RefuseAccess(
      call, kForbidden,
      base::StrCat("web pages of the origin ", shown,
                   " may not use this member. If you trust them, add that origin to --cors, "
                   "exactly as shown. If that is the member's own page behind a proxy, let the proxy pass "
                   "the header Host unchanged\n"));
  return true;
}

}  // namespace

bool IsTrustedOrigin(const net::HttpRequest& request, const std::vector<std::string>& origins) {
  const std::string_view origin = request.Header("origin");
  const std::string_view authority = AuthorityOf(origin);
  return origin.empty() ||
         (!authority.empty() && (authority == request.host || ListsOrigin(origins, origin)));
}

void ControlAccess(net::FrontDoor& door, AccessRules rules, const ClusterGate& cluster) {
  door.SetHttpFilter([rules = std::move(rules), &cluster, log_limit = std::make_shared<net::LogLimit>()](
                         const std::shared_ptr<net::HttpCall>& call) {
    if (RefuseOtherHost(*call, rules, *log_limit)) return true;
    const net::HttpRequest& request = call->request();
    const std::string_view origin = request.Header("origin");
    const bool is_open = HasWildcardEntry(rules.origins);
    const bool may_read =
        is_open || (!origin.empty() &&
                    (ListsOrigin(rules.origins, origin) ||
                     (absl::c_linear_search(kFigurePaths, request.path) && IsPageOfMember(origin, cluster))));
    if (may_read) {
      call->AddHeader("Access-Control-Allow-Methods", "POST, GET, OPTIONS, PUT, DELETE");
      call->AddHeader("Access-Control-Allow-Origin", is_open ? "*" : origin);
      call->AddHeader("Access-Control-Allow-Headers", "accept, content-type, authorization");
    } else if (!IsScriptOfPage(request) && RefuseForeignPage(*call, rules, *log_limit)) {
      return true;
    }
    if (request.method != "OPTIONS") return false;
    call->Reply({});
    return true;
  });
}

void RefuseForeignPages(net::FrontDoor& door, AccessRules rules) {
  door.SetHttpFilter([rules = std::move(rules), log_limit = std::make_shared<net::LogLimit>()](
                         const std::shared_ptr<net::HttpCall>& call) {
    return RefuseForeignPage(*call, rules, *log_limit);
  });
}

}  // namespace kvd::server
