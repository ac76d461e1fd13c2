#include "net/client/routes.h"

#include <utility>

#include "base/clock.h"
#include "base/log.h"
#include "base/strings.h"
#include "net/http/http_wire.h"

namespace kvd::net {

bool Route::Forwards(const HttpUrl& server) const {
  return proxy && !proxy->socks && !always_tunnel && !server.Secure();
}

void Route::Address(const HttpUrl& server, std::string& path, HttpFields& fields) const {
  if (!proxy || !Forwards(server)) return;
  path = base::StrCat("http://", server.Authority(), path);
  if (!proxy->authorization.empty()) fields.Add("Proxy-Authorization", proxy->authorization);
}

absl::Status Route::CheckResponse(const HttpUrl& server, int status, const HttpFields& fields) const {
  if (!Forwards(server) || !fields.Get("X-Etcd-Cluster-ID").empty()) return absl::OkStatus();
  // Members send some errors without that field, but not these.
  if (status != 403 && status != 407 && status != 410 && (status < 502 || status > 504))
    return absl::OkStatus();
  return absl::UnavailableError(base::StrCat("proxy: HTTP status ", status, " ", HttpStatusText(status)));
}

Routes::Routes(ProxySettings proxies, std::string source, Protocol protocol)
    : proxies_(std::move(proxies)), source_(std::move(source)), protocol_(protocol) {}

Route Routes::Choose(const HttpUrl& server) {
  Route route{.always_tunnel = protocol_ == Protocol::kGrpc, .source = source_};
  HttpUrl seen = server;
  if (route.always_tunnel) seen.scheme = "https";
  absl::StatusOr<std::optional<HttpProxy>> proxy = ProxyFor(seen, proxies_, ProxyKinds::kHttpAndSocks);
  if (!proxy.ok()) {
    if (unusable_log_.Allow(base::SystemClock().Monotonic())) {
      KVD_LOG(kWarn, "the proxy cannot be used; connecting directly", {"server", server.HostAndPort()},
              {"error", proxy.status()});
    }
  } else {
    route.proxy = *std::move(proxy);
  }
  return route;
}

}  // namespace kvd::net
