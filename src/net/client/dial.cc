#include "net/client/dial.h"

#include <netinet/tcp.h>
#include <sys/un.h>

#include <algorithm>
#include <boost/asio/connect.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/read_until.hpp>
#include <boost/asio/write.hpp>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "base/strings.h"
#include "net/http/http_wire.h"
#include "net/localhost.h"

namespace kvd::net {
namespace asio = boost::asio;
using asio::ip::tcp;
using boost::system::error_code;

namespace {

std::string TunnelRequest(const HttpUrl& server, const HttpProxy& proxy) {
  PeerRequest request;
  request.method = "CONNECT";
  request.path = server.Authority();
  if (server.port == "443") request.path += ":443";
  if (!proxy.authorization.empty()) request.headers.Add("Proxy-Authorization", proxy.authorization);
  return EncodeHttpRequest(request, request.path, /*keep_alive=*/true);
}

}  // namespace

absl::Status SocketError(std::string_view what, const error_code& ec) {
  return absl::UnavailableError(base::StrCat(what, ": ", ec.message()));
}

bool IsConnectionRefused(const absl::Status& status) {
  return absl::IsUnavailable(status) &&
         absl::EndsWith(status.message(), error_code(asio::error::connection_refused).message());
}

void TuneSocket(StreamSocket& socket) {
  error_code ignored;
  socket.set_option(tcp::no_delay(true), ignored);
  socket.set_option(asio::socket_base::keep_alive(true), ignored);
}

void LimitUnacknowledged(StreamSocket& socket, base::Nanos limit) {
  using Option = asio::detail::socket_option::integer<IPPROTO_TCP, TCP_USER_TIMEOUT>;
  auto milliseconds = std::chrono::duration_cast<std::chrono::milliseconds>(limit).count();
  error_code ignored;
  socket.set_option(Option(static_cast<int>(std::clamp<int64_t>(milliseconds, 1, 3600'000))), ignored);
}

std::string HttpUrl::Authority() const {
  const bool v6 = host.find(':') != std::string::npos;
  const std::string name = base::StrCat(v6 ? "[" : "", host, v6 ? "]" : "");
  // Signatures of requests are made for the name without the scheme's own port.
  return port == (Secure() ? "443" : "80") ? name : base::StrCat(name, ":", port);
}

absl::StatusOr<HttpUrl> ParseHttpUrl(std::string_view url) {
  size_t scheme_end = url.find("://");
  if (scheme_end == std::string_view::npos) {
    return absl::InvalidArgumentError(base::StrCat("URL has no scheme: ", url));
  }
  HttpUrl out;
  out.scheme = std::string(url.substr(0, scheme_end));
  std::string_view rest = url.substr(scheme_end + 3);
  if (out.scheme == "unix" || out.scheme == "unixs") {
    if (rest.empty()) return absl::InvalidArgumentError(base::StrCat("URL names no socket: ", url));
    out.socket_path = std::string(rest);
    out.scheme = out.scheme == "unixs" ? "https" : "http";
    out.host = std::string(rest.substr(0, rest.find_first_of(":/")));
    if (out.host.empty()) out.host = "localhost";  // an absolute path
    out.port = "0";
    return out;
  }
  if (out.scheme != "http" && out.scheme != "https") {
    return absl::UnimplementedError(base::StrCat("URL scheme is not http, https, unix or unixs: ", url));
  }
  rest = rest.substr(0, rest.find_first_of("/?#"));
  size_t host_end;
  if (!rest.empty() && rest.front() == '[') {
    size_t close = rest.find(']');
    if (close == std::string_view::npos)
      return absl::InvalidArgumentError(base::StrCat("URL has no host: ", url));
    out.host = std::string(rest.substr(1, close - 1));
    host_end = close + 1;
  } else {
    host_end = std::min(rest.find(':'), rest.size());
    out.host = std::string(rest.substr(0, host_end));
  }
  if (out.host.empty()) return absl::InvalidArgumentError(base::StrCat("URL has no host: ", url));
  std::string_view port = rest.substr(host_end);
  out.port = port.empty() ? (out.Secure() ? "443" : "80") : std::string(port.substr(1));
  uint32_t number = 0;
  bool bad = !port.empty() && (port.front() != ':' || !absl::SimpleAtoi(out.port, &number) || number > 65535);
  if (bad) return absl::InvalidArgumentError(base::StrCat("URL has a bad port: ", url));
  return out;
}

Dial::Dial(asio::io_context& io, const HttpUrl& url, Tls tls, Done done, const HttpProxy* proxy)
    : server_(url),
      url_(proxy != nullptr ? proxy->url : url),
      tunnel_(proxy != nullptr && url.Secure() ? TunnelRequest(url, *proxy) : ""),
      tls_(std::move(tls)),
      resolver_(io),
      connecting_(io),
      connecting_unix_(io),
      timer_(io),
      done_(std::move(done)) {}

std::shared_ptr<Dial> Dial::Start(asio::io_context& io, const HttpUrl& url, Tls tls, base::Nanos timeout,
                                  Done done, NameLookup* names, const HttpProxy* proxy) {
  auto dial = std::make_shared<Dial>(io, url, std::move(tls), std::move(done), proxy);
  dial->Run(timeout, names);
  return dial;
}

void Dial::Run(base::Nanos timeout, NameLookup* names) {
  timer_.expires_after(timeout);
  timer_.async_wait([self = shared_from_this()](error_code ec) {
    if (!ec) self->Fail(absl::DeadlineExceededError("dial: timed out"));
  });
  if (!url_.socket_path.empty()) return ConnectUnix();
  uint32_t port = 0;
  (void)absl::SimpleAtoi(url_.port, &port);  // checked by ParseHttpUrl
  error_code not_literal;
  asio::ip::address address = asio::ip::make_address(url_.host, not_literal);
  if (!not_literal) {
    Connect(tcp::resolver::results_type::create(tcp::endpoint(address, static_cast<uint16_t>(port)),
                                                url_.host, url_.port));
    return;
  }
  auto resolved = [self = shared_from_this(), port](error_code ec,
                                                    const tcp::resolver::results_type& endpoints) {
    if (!self->done_) return;
    if (ec && self->url_.host == kLocalhost) {
      self->Connect(LocalhostAt(static_cast<uint16_t>(port)));
    } else if (ec) {
      self->Fail(SocketError("resolve", ec));
    } else {
      self->Connect(endpoints);
    }
  };
  if (names != nullptr) return names->Addresses(url_.host, url_.port, std::move(resolved));
  resolver_.async_resolve(url_.host, url_.port, std::move(resolved));
}

void Dial::Connect(const tcp::resolver::results_type& endpoints) {
  asio::async_connect(connecting_, endpoints,
                      [self = shared_from_this()](error_code ec, const tcp::endpoint&) {
                        if (!self->done_) return;
                        if (ec) return self->Fail(SocketError("dial", ec));
                        if (!self->tunnel_.empty()) return self->RequestTunnel();
                        self->OnConnected(std::move(self->connecting_));
                      });
}

void Dial::RequestTunnel() {
  asio::async_write(connecting_, asio::buffer(tunnel_), [self = shared_from_this()](error_code ec, size_t) {
    if (!self->done_) return;
    if (ec) return self->Fail(SocketError("CONNECT", ec));
    self->ReadTunnelResponse();
  });
}

// A TLS server waits for its client, so nothing follows the head.
void Dial::ReadTunnelResponse() {
  tunnel_.clear();
  asio::async_read_until(
      connecting_, asio::dynamic_buffer(tunnel_, kMaxHttpHeadBytes), "\r\n\r\n",
      [self = shared_from_this()](error_code ec, size_t size) {
        if (!self->done_) return;
        if (ec) return self->Fail(SocketError("CONNECT", ec));
        const absl::StatusOr<HttpHead> head =
            ParseHttpResponseHead(std::string_view(self->tunnel_).substr(0, size));
        if (!head.ok()) return self->Fail(absl::UnavailableError("CONNECT: the response is not HTTP"));
        if (head->status / 100 == 2) return self->OnConnected(std::move(self->connecting_));
        const bool refused = head->status == 403 || head->status == 407;
        self->Fail(absl::Status(
            refused ? absl::StatusCode::kPermissionDenied : absl::StatusCode::kUnavailable,
            base::StrCat("CONNECT: HTTP status ", head->status, " ", HttpStatusText(head->status))));
      });
}

void Dial::ConnectUnix() {
  using Endpoint = asio::local::stream_protocol::endpoint;
  error_code too_long;
  Endpoint endpoint;
  if (url_.socket_path.size() < sizeof(sockaddr_un::sun_path)) {
    endpoint = Endpoint(url_.socket_path);
  } else {
    too_long = asio::error::name_too_long;
  }
  auto connected = [self = shared_from_this()](error_code ec) {
    if (!self->done_) return;
    if (ec) return self->Fail(SocketError(base::StrCat("dial ", self->url_.socket_path), ec));
    self->OnConnected(std::move(self->connecting_unix_));
  };
  if (too_long) return asio::post(timer_.get_executor(), [connected, too_long] { connected(too_long); });
  connecting_unix_.async_connect(endpoint, std::move(connected));
}

void Dial::OnConnected(StreamSocket socket) {
  TuneSocket(socket);
  if (!server_.Secure()) {
    socket_.emplace(std::move(socket));
    return Finish();
  }
  if (tls_.context == nullptr) {
    return Fail(absl::UnimplementedError(base::StrCat("no TLS context to connect to ", server_.Authority())));
  }
  absl::StatusOr<Socket> secure =
      Socket::ConnectTls(std::move(socket), *tls_.context, server_.host, tls_.protocols);
  if (!secure.ok()) return Fail(secure.status());
  socket_.emplace(*std::move(secure));
  socket_->AsyncHandshake([self = shared_from_this()](const absl::Status& status) {
    if (!self->done_) return;
    if (status.ok()) return self->Finish();
    self->Fail(absl::UnavailableError(base::StrCat("TLS handshake: ", status.message())));
  });
}

void Dial::Fail(absl::Status status) {
  if (!done_) return;
  Done done = std::exchange(done_, nullptr);
  Close();
  done(std::move(status));
}

void Dial::Finish() {
  Done done = std::exchange(done_, nullptr);
  timer_.cancel();
  resolver_.cancel();
  done(*std::exchange(socket_, std::nullopt));
}

void Dial::Cancel() {
  if (!done_) return;
  done_ = nullptr;
  Close();
}

void Dial::Close() {
  timer_.cancel();
  resolver_.cancel();
  error_code ignored;
  connecting_.close(ignored);
  connecting_unix_.close(ignored);
  socket_.reset();
}

}  // namespace kvd::net
