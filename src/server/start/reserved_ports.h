// The addresses on which a member is going to listen. It reserves them before it reads its data directory,
// and releases them right before it listens.
//
// Thread-compatible. Ownership: borrows the settings. Errors: those of net/port_reservation.h, with the URL.
#pragma once

#include <memory>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "net/port_reservation.h"
#include "server/config/config.h"

namespace kvd::server {

class ReservedPorts {
 public:
  explicit ReservedPorts(const Config& config) : config_(config) {}

  // --listen-peer-urls. Does nothing if they are reserved.
  absl::Status ReserveForPeers();
  // --listen-client-urls, --listen-client-http-urls and --listen-metrics-urls.
  absl::Status ReserveForClients();
  void ReleaseForPeers() { peers_.clear(); }
  void ReleaseForClients() { clients_.clear(); }

 private:
  using Reservations = std::vector<std::unique_ptr<net::PortReservation>>;

  absl::Status Reserve(const Url& url, std::string_view for_whom, Reservations& reservations);

  const Config& config_;
  Reservations peers_;
  Reservations clients_;
};

}  // namespace kvd::server
