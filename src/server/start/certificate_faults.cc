#include "server/start/certificate_faults.h"

#include <algorithm>
#include <optional>

#include "net/tls/tls_checks.h"

namespace kvd::server {

PeerCertificateFaults CheckPeerCertificate(const Config& config, const net::TlsContext& tls) {
  // A proxy may end TLS in front of a member that advertises https.
  if (std::ranges::none_of(config.listen_peer_urls, &Url::IsSecure)) return {};
  PeerCertificateFaults faults{.as_server = absl::OkStatus(),
                               .as_client = net::CheckOwnCertificate(tls, std::nullopt)};
  // The others try each URL, so one that works is enough.
  for (const Url& url : config.advertise_peer_urls) {
    if (!url.IsSecure() || url.IsUnix()) continue;
    // A certificate has addresses without zones.
    faults.as_server = net::CheckOwnCertificate(tls, url.Hostname().substr(0, url.Hostname().find('%')));
    if (faults.as_server.ok()) break;
  }
  return faults;
}

}  // namespace kvd::server
