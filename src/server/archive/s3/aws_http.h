// HTTP for an object store and for the services that give credentials: one attempt for each call, on
// connections that are kept, with the CA certificates and the proxy that the environment names.
//
// Thread-compatible, except for Interrupt.
// Errors: kUnavailable and kDeadlineExceeded if another attempt may succeed; kCancelled after Interrupt;
// others if the settings are wrong. The text names the server. An HTTP status is no error.
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "base/clock.h"
#include "net/client/proxy.h"
#include "net/startup/blocking_loop.h"
#include "server/archive/s3/s3_location.h"

namespace kvd::server::archive {

class AwsHttp {
 public:
  enum class Route { kByProxySettings, kDirect };

  // `ca_bundle` is a PEM file that takes the place of the system's CA certificates; empty: none.
  static absl::StatusOr<std::unique_ptr<AwsHttp>> Create(std::string ca_bundle, net::ProxySettings proxies);
  ~AwsHttp();
  AwsHttp(const AwsHttp&) = delete;
  AwsHttp& operator=(const AwsHttp&) = delete;

  // Checks the settings that a call of `address` would use, without a connection. Errors: kInvalidArgument.
  absl::Status Check(const WebAddress& address, Route route);
  // Sends `request` to the server of `address`. The path and query are those of the request.
  absl::StatusOr<net::PeerResponse> Call(const WebAddress& address, const net::PeerRequest& request,
                                         base::Nanos timeout, Route route);
  absl::Status Pause(base::Nanos time);
  // Any thread: ends the running call or pause, and all later ones.
  void Interrupt();

 private:
  AwsHttp(std::string ca_bundle, net::ProxySettings proxies, int interrupt_fd);
  // Makes the client that `address` needs, and returns its proxy.
  absl::StatusOr<std::optional<net::HttpProxy>> Prepare(const WebAddress& address, Route route);

  const std::string ca_bundle_;
  const net::ProxySettings proxies_;
  const int interrupt_fd_;
  std::atomic<bool> interrupted_{false};
  net::BlockingLoop loop_;
  net::BlockingHttpClient plain_;
  std::optional<net::BlockingHttpClient> secure_;  // made for the first https address
};

// Whether an HTTP status says that the server cannot serve the request now, but may later.
bool IsTransientStatus(int status);

}  // namespace kvd::server::archive
