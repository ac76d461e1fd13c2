// Chooses how a member reaches another one, or a discovery service: from which address, and through which proxy.
//
// The proxy variables decide, by Go's rules (proxy.h). If a proxy applies to a server and cannot reach it, the
// connection fails.
//
// Thread-safety: thread-safe.
#pragma once

#include <optional>
#include <string>

#include "absl/status/status.h"
#include "net/client/http_client.h"
#include "net/client/proxy.h"
#include "net/log_limit.h"

namespace kvd::net {

// The way of one connection.
struct Route {
  std::optional<HttpProxy> proxy = std::nullopt;
  bool always_tunnel = false;  // also for an http URL
  std::string source = {};     // an address of this machine; empty: the system chooses

  // Whether the proxy reads the requests, instead of passing bytes through a tunnel.
  bool Forwards(const HttpUrl& server) const;
  // Changes the path and the fields of a request to `server` into what the first hop must get.
  void Address(const HttpUrl& server, std::string& path, HttpFields& fields) const;
  // Errors: kUnavailable if a response with this status and these fields is the proxy's own, and not the server's.
  absl::Status CheckResponse(const HttpUrl& server, int status, const HttpFields& fields) const;
};

class Routes {
 public:
  // gRPC takes HTTPS_PROXY and a tunnel for every server.
  enum class Protocol { kHttp, kGrpc };

  // `source`: as in Route.
  Routes(ProxySettings proxies, std::string source, Protocol protocol = Protocol::kHttp);

  // The route has no proxy if kvd cannot use the one that applies, such as one with an https URL. That is logged.
  Route Choose(const HttpUrl& server);

 private:
  const ProxySettings proxies_;
  const std::string source_;
  const Protocol protocol_;
  LogLimit unusable_log_{std::chrono::hours(1)};
};

}  // namespace kvd::net
