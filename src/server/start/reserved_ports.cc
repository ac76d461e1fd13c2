#include "server/start/reserved_ports.h"

#include <algorithm>
#include <utility>

#include "base/strings.h"
#include "server/bootstrap/member_network.h"
#include "server/start/path_checks.h"

namespace kvd::server {

absl::Status ReservedPorts::Reserve(const Url& url, std::string_view for_whom, Reservations& reservations) {
  absl::Status status;
  if (url.IsUnix()) {
    status = net::CheckSocketPath(url.host + url.path);
    if (status.ok()) status = CheckCanCreate(config_, url.host + url.path);
  } else {
    auto reservation = net::PortReservation::Create(url.Hostname(), url.Port(), ListenPolicyOf(config_));
    status = reservation.status();
    if (status.ok()) reservations.push_back(*std::move(reservation));
  }
  if (status.ok()) return status;
  return {status.code(),
          base::StrCat("cannot listen for ", for_whom, " on ", url.ToString(), ": ", status.message())};
}

absl::Status ReservedPorts::ReserveForPeers() {
  if (!peers_.empty()) return absl::OkStatus();
  for (const Url& url : config_.listen_peer_urls) {
    if (absl::Status reserved = Reserve(url, "peers", peers_); !reserved.ok()) return reserved;
  }
  return absl::OkStatus();
}

absl::Status ReservedPorts::ReserveForClients() {
  for (const Urls* urls :
       {&config_.listen_client_urls, &config_.listen_client_http_urls, &config_.listen_metrics_urls}) {
    for (const Url& url : *urls) {
      // An address that is listed both with and without TLS gets one socket.
      const auto is_secure_twin = [&url](const Url& other) {
        return other.host == url.host && other.IsSecure();
      };
      if (!url.IsUnix() && !url.IsSecure() && std::any_of(urls->begin(), urls->end(), is_secure_twin))
        continue;
      if (absl::Status reserved = Reserve(url, "clients", clients_); !reserved.ok()) return reserved;
    }
  }
  return absl::OkStatus();
}

}  // namespace kvd::server
