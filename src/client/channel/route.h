// The way to an endpoint.
//
// Thread-safety: a value.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "client/channel/endpoint.h"
#include "client/channel/tls_setup.h"

namespace kvd::channel {

struct Route {
  Endpoint server;
  std::optional<Endpoint> proxy;
  std::string proxy_authorization;      // the value of Proxy-Authorization; empty: none
  std::shared_ptr<const TlsSetup> tls;  // null: no TLS

  const Endpoint& FirstHop() const { return proxy ? *proxy : server; }
};

}  // namespace kvd::channel
