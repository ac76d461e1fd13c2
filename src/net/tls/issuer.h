// A CA whose key this process has, and the certificates that it signs. Keys are P-256.
//
// Thread-safety: values, and functions of their arguments.
#pragma once

#include <chrono>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "net/tls/certificate_check.h"

namespace kvd::net {

struct Issuer {
  std::string label;  // in error messages
  std::string pem;    // the CA's certificate, its key, and any further CAs to trust
  std::string common_name = {};
  std::vector<std::string> hosts = {};  // none: the certificate is only for a client
  std::chrono::seconds lifetime = std::chrono::hours(24 * 3650);

  // A new key and its certificate. That is valid since the CA is, so that clocks may differ. Errors: kInvalidArgument.
  absl::StatusOr<PemKeyPair> Issue() const;
  // The certificates of `pem`, without the key. Errors: kInvalidArgument.
  absl::StatusOr<std::string> Cas() const { return CheckCaBundle({label, pem}); }
};

// For Issuer::pem. It is valid from a day ago, for 50 years. Errors: kInternal.
absl::StatusOr<std::string> MakeCa(const std::string& name);

}  // namespace kvd::net
