#include "client/channel/diagnosis.h"

#include <string>
#include <string_view>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/time/clock.h"
#include "base/steady_time.h"
#include "base/strings.h"
#include "client/channel/probe_connection.h"
#include "net/client_mark.h"

namespace kvd::channel {
namespace {

using Kind = Fault::Kind;

// The preface of HTTP/2, and a SETTINGS frame with the mark: a member that is out of service does serve gRPC.
constexpr std::string_view kHttp2Greeting("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\6\4\0\0\0\0\0\0\6\0kvd", 39);
static_assert(net::kFailsOverMark == ('k' << 16 | 'v' << 8 | 'd'));

// The server has only just started, or has no curve or cipher suite in common with gRPC.
constexpr char kNoFaultFound[] = "the port responds to a test now, but gRPC has not connected";

bool IsSettingsFrame(std::string_view bytes) {
  return bytes.size() >= 4 && bytes[0] == 0 && bytes[3] == 4;
}

// Looks at an address that accepts connections. Each question is a connection with `step` to respond.
class Examination {
 public:
  Examination(const Route& route, const Address& address, absl::Duration step)
      : route_(route), address_(address), step_(step) {}

  Fault WithTls(ProbeConnection& connection) const {
    const absl::Status handshake = connection.StartTls(route_, "h2");
    if (!connection.spoke_tls()) {
      const Http http = AskHttp(/*tls=*/false);
      if (http == Http::kPeer) return PeerPort();
      if (http == Http::kOther) return {Kind::kHasNoTls, "this port has no TLS"};
      return {.text = std::string(handshake.message())};
    }
    if (!connection.server_chain().empty()) {
      if (const absl::Status verified = route_.tls->Verify(connection.server_chain()); !verified.ok()) {
        return {Kind::kServerCertificate,
                base::StrCat("the server's certificate is refused: ", verified.message())};
      }
    }
    // Under TLS 1.3 the server judges the client's certificate after the client has finished its handshake.
    const std::string response = handshake.ok() ? connection.Ask(kHttp2Greeting) : "";
    if (IsSettingsFrame(response)) {
      return {Kind::kRespondsToTest,
              connection.protocol_accepted() ? kNoFaultFound : "the server does not offer h2 by ALPN"};
    }
    const Http http = AskHttp(/*tls=*/true);
    if (http != Http::kNone) return http == Http::kPeer ? PeerPort() : NoGrpc();
    if (connection.certificate_requested() && !connection.timed_out()) return ClientCertificate(connection);
    return handshake.ok() ? Closed(connection) : Fault{.text = std::string(handshake.message())};
  }

  Fault WithoutTls(ProbeConnection& connection) const {
    const std::string response = connection.Ask(kHttp2Greeting);
    if (IsSettingsFrame(response)) return {Kind::kRespondsToTest, kNoFaultFound};
    ProbeConnection secure(base::SteadyNow() + step_);
    if (secure.Open(route_, address_).ok()) secure.StartTls(route_, "h2").IgnoreError();
    if (secure.spoke_tls()) return {Kind::kWantsTls, "this port wants TLS"};
    const Http http = AskHttp(/*tls=*/false);
    if (http == Http::kPeer) return PeerPort();
    return http == Http::kOther || !response.empty() ? NoGrpc() : Closed(connection);
  }

 private:
  enum class Http { kNone, kPeer, kOther };

  // Only the peer port of a member, of etcd too, names its cluster at this path.
  Http AskHttp(bool tls) const {
    ProbeConnection connection(base::SteadyNow() + step_);
    if (!connection.Open(route_, address_).ok()) return Http::kNone;
    if (tls && !connection.StartTls(route_, "http/1.1").ok()) return Http::kNone;
    const std::string head = connection.Ask(base::StrCat(
        "GET /members HTTP/1.1\r\nHost: ", route_.server.Authority(), "\r\nConnection: close\r\n\r\n"));
    if (!head.starts_with("HTTP/")) return Http::kNone;
    return absl::StrContains(absl::AsciiStrToLower(head), "\nx-etcd-cluster-id:") ? Http::kPeer
                                                                                  : Http::kOther;
  }

  Fault ClientCertificate(const ProbeConnection& connection) const {
    if (!route_.tls->has_identity()) {
      return {Kind::kDemandsClientCertificate, "the server demands a client certificate"};
    }
    std::string reason = route_.tls->WhyIdentityIsInvalid();
    if (reason.empty()) reason = connection.alert();
    return {Kind::kRefusesClientCertificate,
            base::StrCat("the server refuses the client certificate", reason.empty() ? "" : ": ", reason)};
  }

  static Fault PeerPort() { return {Kind::kPeerPort, "this is a peer port, not a client port"}; }
  static Fault NoGrpc() { return {.text = "this port does not serve gRPC"}; }
  static Fault Closed(const ProbeConnection& connection) {
    return {.text = connection.timed_out() ? kNoResponse : "the server closed the connection"};
  }

  const Route& route_;
  const Address& address_;
  const absl::Duration step_;
};

}  // namespace

Fault Diagnose(const Route& route, const std::vector<Address>& addresses, absl::Duration limit) {
  const absl::Duration step = limit / 4;
  absl::Status first_error;
  for (const Address& address : addresses) {
    // All addresses together get one step to accept.
    ProbeConnection reachable(base::SteadyNow() + step / static_cast<int64_t>(addresses.size()));
    const absl::Status opened = reachable.Open(route, address);
    first_error.Update(opened);
    if (!opened.ok()) continue;
    reachable.Extend(step);
    const Examination examination(route, address, step);
    Fault fault = route.tls != nullptr ? examination.WithTls(reachable) : examination.WithoutTls(reachable);
    if (fault.kind == Kind::kOther) fault.kind = Kind::kUncertain;
    return fault;
  }
  if (route.proxy) {
    return {Kind::kUncertain, base::StrCat("the proxy ", route.proxy->Authority(), " of HTTPS_PROXY: ",
                                           first_error.message(), "; NO_PROXY can exempt the endpoint")};
  }
  if (route.server.has_port) return {.text = std::string(first_error.message())};
  return {.text = base::StrCat(first_error.message(), " at port ", route.server.port,
                               "; the endpoint has no port, and members usually serve at 2379")};
}

}  // namespace kvd::channel
