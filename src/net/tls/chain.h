// Finds a valid chain from a certificate to a trusted one, by the rules of Go's crypto/x509 (docs/tls.md). OpenSSL
// checks signatures and policies. Its own search is not used: it tries one issuer for each certificate, and has
// other rules for usages and names. For the source files of net/tls.
//
// Thread-safety: functions of their arguments.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "absl/types/span.h"
#include "net/tls/certificate.h"

namespace kvd::net::tls_internal {

struct Refusal {
  int code = X509_V_ERR_CERT_REJECTED;  // OpenSSL chooses the alert for the peer by it
  std::string text = {};
  bool is_of_allowed_names = false;
};

struct ChainRules {
  std::optional<std::string> server =
      {};  // the host that the certificate must be for; none: it is a client's
  bool checks_host = true;
  std::optional<int64_t> now = 0;  // seconds since 1970; none: dates are not checked
  // A chain that has a certificate for which this is true does not count. `issuer` is null for the trusted one.
  std::function<bool(const Certificate&, const Certificate* issuer)> is_revoked = {};
};

// `presented` has the peer's own certificate first, and then others in any order. REQUIRES: it is not empty.
std::optional<Refusal> VerifyChain(absl::Span<const Certificate> presented,
                                   absl::Span<const Certificate> trusted, const ChainRules& rules);

// True if `issuer` is a CA that has signed `certificate`. Time and constraints are not checked.
bool HasIssued(const Certificate& issuer, const Certificate& certificate);

}  // namespace kvd::net::tls_internal
