// Whether a member could return from a restart with the certificate files that are on disk now. The status
// and --check-config share this check. A start does not use it.
//
// Thread-safety: thread-safe. The functions read files.
#pragma once

#include "absl/status/status.h"
#include "net/tls/tls_context.h"
#include "server/config/config.h"

namespace kvd::server {

// Why members with the same settings would refuse this member's peer certificate. That is no proof, because
// the others may trust other CAs and allow other names. The codes are those of net::CheckOwnCertificate.
struct PeerCertificateFaults {
  absl::Status as_server, as_client;
};

// Finds none for a member whose peer URLs have no TLS. `tls` is the result of PeerTls.
PeerCertificateFaults CheckPeerCertificate(const Config& config, const net::TlsContext& tls);

}  // namespace kvd::server
