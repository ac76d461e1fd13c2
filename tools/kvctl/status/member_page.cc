#include "status/member_page.h"

#include <memory>
#include <utility>

#include "base/strings.h"
#include "client/channel/endpoint.h"
#include "connection_options.h"
#include "net/startup/blocking_loop.h"
#include "net/tls/tls_context.h"

namespace kvd::ctl {
namespace {

constexpr size_t kMaxPageBytes = size_t{16} << 20;

}  // namespace

absl::StatusOr<std::string> ReadPage(const GlobalOptions& options, const std::string& endpoint,
                                     std::string_view path) {
  const absl::StatusOr<channel::Endpoint> server = channel::ParseEndpoint(endpoint);
  if (!server.ok()) return server.status();
  const bool tcp = server->socket_path.empty();
  const bool secure = server->UsesTls(tcp && DemandsTls(options));
  const std::string url = tcp ? base::StrCat(secure ? "https://" : "http://", server->AuthorityWithZone())
                              : base::StrCat(secure ? "unixs://" : "unix://", server->socket_path);
  std::shared_ptr<const net::TlsContext> tls;
  if (secure) {
    net::TlsOptions settings;
    settings.cert_file = options.cert;
    settings.issuer = options.issuer;
    settings.key_file = options.key;
    settings.trusted_ca_file = options.cacert;
    settings.skip_verify = options.insecure_skip_tls_verify;
    absl::StatusOr<std::shared_ptr<const net::TlsContext>> made =
        net::TlsContext::Create(std::move(settings));
    if (!made.ok()) return made.status();
    tls = *std::move(made);
  }
  net::BlockingLoop loop;
  net::PeerRequest request;
  request.path = std::string(path);
  const net::HttpCallOptions limits{.connect_timeout = absl::ToChronoNanoseconds(options.dial_timeout),
                                    .timeout = absl::ToChronoNanoseconds(options.command_timeout),
                                    .max_body_bytes = kMaxPageBytes};
  absl::StatusOr<net::PeerResponse> response = loop.Http(url, request, limits, tls);
  if (!response.ok()) return response.status();
  if (response->status != 200) {
    return absl::Status(
        response->status == 401 ? absl::StatusCode::kUnauthenticated : absl::StatusCode::kUnavailable,
        base::StrCat("HTTP status ", response->status, ": ", response->body));
  }
  return std::move(response->body);
}

}  // namespace kvd::ctl
