#include "net/client/dial.h"

#include <netinet/tcp.h>
#include <sys/un.h>

#include <algorithm>
#include <boost/asio/local/stream_protocol.hpp>
#include <boost/asio/post.hpp>
#include <utility>

#include "absl/strings/match.h"
#include "base/cause.h"
#include "base/strings.h"
#include "net/client/address_race.h"
#include "net/client/name_lookup.h"
#include "net/client/tunnel.h"
#include "net/ip_address.h"

namespace kvd::net {
namespace asio = boost::asio;
using asio::ip::tcp;
using boost::system::error_code;

namespace {
constexpr base::Nanos kLeastHandshakeLimit = std::chrono::seconds(10);
}  // namespace

absl::Status SocketError(std::string_view what, const error_code& ec) {
  absl::Status error = absl::UnavailableError(base::StrCat(what, ": ", ec.message()));
  // A Unix domain socket is removed when its program exits.
  if (ec == asio::error::connection_refused || ec == boost::system::errc::no_such_file_or_directory)
    return base::kConnectionRefused.Mark(error);
  const bool is_lost = ec == asio::error::network_unreachable || ec == asio::error::host_unreachable ||
                       ec == asio::error::timed_out;
  return is_lost ? base::kUnreachable.Mark(error) : error;
}

void LimitUnacknowledged(StreamSocket& socket, base::Nanos limit) {
  using Option = asio::detail::socket_option::integer<IPPROTO_TCP, TCP_USER_TIMEOUT>;
  auto milliseconds = std::chrono::duration_cast<std::chrono::milliseconds>(limit).count();
  error_code ignored;
  socket.set_option(Option(static_cast<int>(std::clamp<int64_t>(milliseconds, 1, 3600'000))), ignored);
}

Dial::Dial(asio::io_context& io, HttpUrl url, Tls tls, base::Nanos timeout, Done done, Route route)
    : io_(io),
      server_(std::move(url)),
      route_(std::move(route)),
      tls_(std::move(tls)),
      timeout_(timeout),
      plain_(io),
      timer_(io),
      done_(std::move(done)) {}

std::shared_ptr<Dial> Dial::Start(asio::io_context& io, const HttpUrl& url, Tls tls, base::Nanos timeout,
                                  Done done, Route route, NameOrigin origin) {
  if (route.proxy) origin = NameOrigin::kSettings;
  auto dial = std::make_shared<Dial>(io, url, std::move(tls), timeout, std::move(done), std::move(route));
  if (url.socket_path.empty()) {
    dial->Resolve(origin);
  } else {
    dial->ConnectUnix();
  }
  return dial;
}

void Dial::Resolve(NameOrigin origin) {
  const std::string& host = first_hop().host;
  if (const std::optional<IpAddress> address = ParseIpAddress(host)) {
    // A server that listens on [::] may lack IPv6.
    if (address->is_v6() && address->is_unspecified()) return Connect({host, "0.0.0.0"});
    return Connect({host});
  }
  lookup_ = NameLookup::Start(
      io_, HostLookup::Kind::kAddressesOfName, host, origin, timeout_,
      [self = shared_from_this()](const HostLookup::Result& found) {
        if (found.ok()) return self->Connect(*found);
        self->FailFirstHop(base::kUnreachable.Mark(absl::UnavailableError(found.status().message())));
      });
}

void Dial::Connect(const std::vector<std::string>& addresses) {
  AddressRace::Target target{.addresses = ParseIpAddresses(addresses),
                             .port = first_hop().PortNumber(),
                             .source = ParseIpAddress(route_.source),
                             .timeout = timeout_};
  if (target.addresses.empty()) {
    return FailFirstHop(base::kUnreachable.Mark(
        absl::UnavailableError(base::StrCat("lookup ", first_hop().host, ": no usable address"))));
  }
  race_ = AddressRace::Start(io_, std::move(target),
                             [self = shared_from_this()](absl::StatusOr<tcp::socket> socket) {
                               if (!socket.ok()) return self->FailFirstHop(socket.status());
                               self->plain_ = StreamSocket(*std::move(socket));
                               self->OnConnected();
                             });
}

void Dial::ConnectUnix() {
  const std::string what = base::StrCat("dial ", server_.socket_path);
  Limit(timeout_, what);
  auto connected = [self = shared_from_this(), what](error_code ec) {
    if (!self->done_) return;
    if (ec) return self->Finish(SocketError(what, ec));
    self->OnConnected();
  };
  if (server_.socket_path.size() >= sizeof(sockaddr_un::sun_path)) {
    return asio::post(io_, [connected] { connected(asio::error::name_too_long); });
  }
  plain_.async_connect(asio::local::stream_protocol::endpoint(server_.socket_path), std::move(connected));
}

void Dial::OnConnected() {
  TuneSocket(plain_);
  const bool tunnel = route_.proxy && !route_.Forwards(server_);
  Limit(std::max(timeout_, kLeastHandshakeLimit), tunnel ? "handshake through the proxy" : "TLS handshake");
  if (!tunnel) return ShakeHands();
  OpenTunnel(plain_, *route_.proxy, server_, [self = shared_from_this()](const absl::Status& status) {
    if (!self->done_) return;
    if (!status.ok()) return self->Finish(kNoTunnel.Mark(base::Prefixed("proxy: ", status)));
    self->ShakeHands();
  });
}

void Dial::ShakeHands() {
  if (!server_.Secure()) return Finish(Socket(std::move(plain_)));
  if (tls_.context == nullptr) {
    return Finish(
        absl::UnimplementedError(base::StrCat("no TLS context to connect to ", server_.Authority())));
  }
  // A certificate has addresses without zones.
  const std::string host = server_.host.substr(0, server_.host.find('%'));
  absl::StatusOr<Socket> secure = Socket::ConnectTls(std::move(plain_), *tls_.context, host, tls_.protocols);
  if (!secure.ok()) return Finish(secure.status());
  secure_.emplace(*std::move(secure)).AsyncHandshake([self = shared_from_this()](const absl::Status& status) {
    if (!self->secure_) return;
    if (status.ok()) return self->Finish(*std::move(self->secure_));
    self->Finish(absl::UnavailableError(base::StrCat("TLS handshake: ", status.message())));
  });
}

void Dial::Limit(base::Nanos timeout, std::string what) {
  timer_.expires_after(timeout);
  timer_.async_wait([self = shared_from_this(), step = std::move(what)](error_code ec) {
    if (!ec) self->Finish(absl::DeadlineExceededError(base::StrCat(step, ": timed out")));
  });
}

void Dial::FailFirstHop(const absl::Status& status) {
  // A proxy that refuses says nothing about the server.
  Finish(route_.proxy ? base::kUnreachable.Mark({status.code(), base::StrCat("proxy: ", status.message())})
                      : status);
}

void Dial::Finish(absl::StatusOr<Socket> result) {
  if (!done_) return;
  Done done = std::exchange(done_, nullptr);
  Cancel();
  done(std::move(result));
}

void Dial::Cancel() {
  const auto keep = shared_from_this();
  timer_.cancel();
  if (const auto lookup = lookup_.lock()) lookup->Cancel();
  if (const auto race = race_.lock()) race->Cancel();
  error_code ignored;
  plain_.close(ignored);
  secure_.reset();
  done_ = nullptr;
}

}  // namespace kvd::net
