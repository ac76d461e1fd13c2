// The checks of a peer's certificates: the chain, the revocation lists and the allowed names. For the source files of
// net/tls.
//
// Thread-safety: functions of their arguments and of the time. Ownership: no argument is kept.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/types/span.h"
#include "net/tls/chain.h"
#include "net/tls/openssl_objects.h"
#include "net/tls/pem_files.h"
#include "net/tls/tls_context.h"

namespace kvd::net::tls_internal {

// The contents of the files that say who is admitted. A file that is read again gives another object.
struct Trust {
  std::shared_ptr<const Bundle> trusted;               // null if the peer is not verified
  std::shared_ptr<const std::vector<CrlPtr>> revoked;  // null without a file

  bool operator==(const Trust&) const = default;
};

// In these functions `presented` has the peer's own certificate first. REQUIRES: `trust` has CAs.

// All checks of a handshake. `host` is that of the URL for an outgoing connection.
std::optional<Refusal> CheckPeer(const TlsOptions& options, const Trust& trust,
                                 absl::Span<const X509Ptr> presented, const std::optional<std::string>& host);

// For a peer that has passed CheckPeer with other files. Dates do not count, so that a change of the files ends only
// the connections that it concerns.
std::optional<Refusal> CheckAgain(const Trust& trust, absl::Span<const X509Ptr> presented, bool is_server);

}  // namespace kvd::net::tls_internal
