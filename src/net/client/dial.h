// One attempt to connect to a server: it resolves the host, tries its addresses in turn, and does the TLS
// handshake if the URL asks for TLS. One time limit applies to all of this.
//
// Thread: that of the event loop.
#pragma once

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/local/stream_protocol.hpp>
#include <boost/asio/steady_timer.hpp>
#include <memory>
#include <optional>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "base/clock.h"
#include "net/client/http_client.h"
#include "net/client/name_lookup.h"
#include "net/client/socket.h"

namespace kvd::net {

class Dial : public std::enable_shared_from_this<Dial> {
 public:
  using Done = absl::AnyInvocable<void(absl::StatusOr<Socket>)>;
  // For https URLs, which fail if `context` is null.
  struct Tls {
    std::shared_ptr<const TlsContext> context;
    TlsSession::Protocols protocols = TlsSession::Protocols::kNone;
  };

  // Calls `done` once after Start has returned, unless the attempt is cancelled. `names` resolves the host,
  // for URLs that others choose; if it is null, the event loop does. With a `proxy`, the socket for an http URL
  // is connected to the proxy, and that for an https URL to the server, through a tunnel.
  static std::shared_ptr<Dial> Start(boost::asio::io_context& io, const HttpUrl& url, Tls tls,
                                     base::Nanos timeout, Done done, NameLookup* names = nullptr,
                                     const HttpProxy* proxy = nullptr);
  void Cancel();

  Dial(boost::asio::io_context& io, const HttpUrl& url, Tls tls, Done done, const HttpProxy* proxy);

 private:
  void Run(base::Nanos timeout, NameLookup* names);
  void Connect(const boost::asio::ip::tcp::resolver::results_type& endpoints);
  void ConnectUnix();
  void RequestTunnel();
  void ReadTunnelResponse();
  void OnConnected(StreamSocket socket);
  void Fail(absl::Status status);
  void Finish();
  void Close();

  const HttpUrl server_;
  const HttpUrl url_;  // of the first hop: the server or the proxy
  // The request for a tunnel, and then the proxy's response. Empty if no tunnel is needed.
  std::string tunnel_;
  const Tls tls_;
  boost::asio::ip::tcp::resolver resolver_;
  boost::asio::ip::tcp::socket connecting_;
  boost::asio::local::stream_protocol::socket connecting_unix_;
  std::optional<Socket> socket_;  // set once connected
  boost::asio::steady_timer timer_;
  Done done_;
};

// The status for a failed socket operation `what`.
absl::Status SocketError(std::string_view what, const boost::system::error_code& ec);
// Whether a status of SocketError says that nothing listens at the address.
bool IsConnectionRefused(const absl::Status& status);
// Turns off Nagle's delay and turns on TCP keepalive. The socket must be connected.
void TuneSocket(StreamSocket& socket);
// Closes the connection when the peer has not acknowledged sent data for `limit`, for example because its
// machine has failed.
void LimitUnacknowledged(StreamSocket& socket, base::Nanos limit);

}  // namespace kvd::net
