// A dry run of MakeSelfSignedCertificate (tls_context.h).
//
// Thread-safety: a function of its arguments.
#pragma once

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/types/span.h"

namespace kvd::net {

// Creates the certificate in memory and discards it. Errors: kInternal, with OpenSSL's text.
absl::Status CheckSelfSignedCertificate(absl::Span<const std::string> hosts, uint64_t validity_years);

}  // namespace kvd::net
