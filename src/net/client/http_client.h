// A small HTTP/1.1 client for requests to other members and to discovery services. Each call has a time limit
// and a size limit, and keeps the whole response in memory. Idle connections are kept for a few seconds.
//
// Thread-safety: thread-safe. Callbacks run on the thread of the event loop.
// Errors: kUnavailable (the host cannot be resolved or connected, or the connection was lost),
// kDeadlineExceeded, kResourceExhausted (the body is too large), kInvalidArgument (a malformed URL),
// kUnimplemented (an unknown scheme, or https without a TLS context), kCancelled (the client was stopped),
// kPermissionDenied (a proxy refuses the tunnel). The server's HTTP status is never an error.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "base/clock.h"
#include "net/dns/host_lookup.h"
#include "net/http/http_types.h"

namespace boost::asio {
class io_context;
}

namespace kvd::net {

class IoThread;
class Routes;
class TlsContext;

// The server of a URL: http://host:port, https://host:port, unix://PATH or unixs://PATH. A PATH without a
// leading slash is relative to the working directory. Members use no other part of a URL.
struct HttpUrl {
  std::string scheme;  // http or https; for a Unix domain socket, too
  std::string host;    // without brackets; an IPv6 address may have a zone: fe80::1%eth0
  std::string port;
  std::string socket_path;  // of a Unix domain socket; empty for TCP
  bool Secure() const { return scheme == "https"; }
  // The value of the Host header.
  std::string Authority() const;
  // The same, but always with the port.
  std::string HostAndPort() const;
  uint16_t PortNumber() const;
};
absl::StatusOr<HttpUrl> ParseHttpUrl(std::string_view url);

// An HTTP proxy. It is reached without TLS. Calls of https URLs pass through it in a tunnel (CONNECT).
struct HttpProxy {
  HttpUrl url;
  std::string authorization;  // the value of Proxy-Authorization; empty: none
  // A SOCKS 5 proxy instead. All calls pass through it in a tunnel.
  bool socks = false;
  std::string user = {}, password = {};
};

struct HttpCallOptions {
  base::Nanos connect_timeout = std::chrono::seconds(2);  // as for Dial::Start
  base::Nanos timeout = std::chrono::seconds(5);          // restarts after each 256 KiB sent or received
  size_t max_body_bytes = 4 << 20;
  NameOrigin origin = NameOrigin::kSettings;  // of the URL
  // How long the connection is kept for another call. Members close connections that are idle for 5 s
  // (PeerTransportOptions::read_timeout). For them this must be well below.
  base::Nanos idle_timeout = std::chrono::seconds(2);
  const HttpProxy* proxy = nullptr;  // used only until Call returns; null: as the client's routes say
  // Gives the connection up if the server's machine is silent for about this time, and does not keep it for
  // another call. Only for requests that may be sent twice. 0: never.
  base::Nanos silence_timeout{0};
  // Whether the request is sent again if a kept connection ends without a response. The server has usually closed it
  // before, but may have acted on the request.
  bool may_arrive_twice = true;
  // The call opens a connection, and closes it afterwards.
  bool own_connection = false;
  // For CallAll: how long the first response may wait for the others.
  base::Nanos further_timeout = std::chrono::milliseconds(500);
};

class HttpClient {
 public:
  using Done = absl::AnyInvocable<void(absl::StatusOr<PeerResponse>)>;

  // `tls` is needed for https URLs. Without `routes`, connections are direct.
  explicit HttpClient(IoThread& thread, std::shared_ptr<const TlsContext> tls = nullptr,
                      std::shared_ptr<Routes> routes = nullptr);
  // Uses an event loop that the caller runs on one thread.
  explicit HttpClient(boost::asio::io_context& io, std::shared_ptr<const TlsContext> tls = nullptr,
                      std::shared_ptr<Routes> routes = nullptr);
  ~HttpClient();  // Stop()s

  // Sends `request` to the server of `base_url`. Calls `done` exactly once, after Call has returned.
  void Call(std::string_view base_url, const PeerRequest& request, HttpCallOptions options, Done done);
  // Sends all requests on one connection, without waiting for a response in between (pipelining). `done` gets the
  // responses to the first ones: at least one, and those that arrive within HttpCallOptions::further_timeout.
  // REQUIRES: there is a request. All have one method, may be sent twice, and together fit into the sockets' buffers.
  using AllDone = absl::AnyInvocable<void(absl::StatusOr<std::vector<PeerResponse>>)>;
  void CallAll(std::string_view base_url, absl::Span<const PeerRequest> requests, HttpCallOptions options,
               AllDone done);
  // Ends the running calls, and all later ones, with kCancelled. Does not wait for their callbacks.
  void Stop();

 private:
  struct Impl;
  std::shared_ptr<Impl> impl_;
};

}  // namespace kvd::net
