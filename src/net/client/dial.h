// One attempt to connect to a server: it resolves the host, races its addresses, opens a tunnel if a proxy
// needs one, and does the TLS handshake if the URL asks for TLS.
//
// Thread: that of the event loop.
#pragma once

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/steady_timer.hpp>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "base/clock.h"
#include "net/client/http_client.h"
#include "net/client/routes.h"
#include "net/client/socket.h"
#include "net/dns/host_lookup.h"

namespace kvd::net {

class AddressRace;
class NameLookup;

class Dial : public std::enable_shared_from_this<Dial> {
 public:
  using Done = absl::AnyInvocable<void(absl::StatusOr<Socket>)>;
  // For https URLs, which fail if `context` is null.
  struct Tls {
    std::shared_ptr<const TlsContext> context;
    TlsSession::Protocols protocols = TlsSession::Protocols::kNone;
  };

  // Calls `done` once after Start has returned, unless the attempt is cancelled. `timeout` applies to the lookup
  // and to each address. A tunnel and the TLS handshake together get at least 10 s. If the route's proxy
  // forwards requests, the socket is connected to the proxy. `origin` is that of the URL.
  static std::shared_ptr<Dial> Start(boost::asio::io_context& io, const HttpUrl& url, Tls tls,
                                     base::Nanos timeout, Done done, Route route = {},
                                     NameOrigin origin = NameOrigin::kSettings);
  void Cancel();

  Dial(boost::asio::io_context& io, HttpUrl url, Tls tls, base::Nanos timeout, Done done, Route route);

 private:
  const HttpUrl& first_hop() const { return route_.proxy ? route_.proxy->url : server_; }
  void Resolve(NameOrigin origin);
  void Connect(const std::vector<std::string>& addresses);
  void ConnectUnix();
  void OnConnected();
  void ShakeHands();
  void Limit(base::Nanos timeout, std::string what);
  void FailFirstHop(const absl::Status& status);
  void Finish(absl::StatusOr<Socket> result);

  boost::asio::io_context& io_;
  const HttpUrl server_;
  const Route route_;
  const Tls tls_;
  const base::Nanos timeout_;
  std::weak_ptr<NameLookup> lookup_;
  std::weak_ptr<AddressRace> race_;
  StreamSocket plain_;
  std::optional<Socket> secure_;  // takes over from plain_ for the handshake
  boost::asio::steady_timer timer_;
  Done done_;
};

// The status for a failed socket operation `what`.
absl::Status SocketError(std::string_view what, const boost::system::error_code& ec);
// Closes the connection when the peer has not acknowledged sent data for `limit`, for example because its
// machine has failed.
void LimitUnacknowledged(StreamSocket& socket, base::Nanos limit);

}  // namespace kvd::net
