// What the files of TLS contain: a certificate with its chain and key, CAs, revocation lists. For the source files
// of net/tls.
//
// Thread-safety: thread-safe. Errors: kInvalidArgument; the text names the input and the cause.
#pragma once

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "net/tls/certificate.h"
#include "net/tls/certificate_check.h"

namespace kvd::net::tls_internal {

struct Bundle {
  std::vector<Certificate> certificates;  // in the order of the input, each once
  std::vector<std::string> skipped;  // for each block that cannot be used: the input, the line and the cause
};

struct KeyPair {
  Bundle chain;  // the key's certificate is the first
  KeyPtr key;
};

inline constexpr size_t kMaxTlsFileBytes = size_t{256} << 20;

// An empty file is an error.
absl::StatusOr<std::string> ReadTlsFile(const std::string& path);

// Refuses a text of which OpenSSL would silently miss blocks: one with UTF-16, indentation or no line ends.
absl::Status CheckPemText(PemInput input);
// Ignores blocks of other types, and what CheckPemText refuses. The functions below call that first.
Bundle ReadBundle(PemInput input);
// An input without a usable certificate is an error.
absl::StatusOr<Bundle> ReadCas(PemInput input);
absl::StatusOr<KeyPair> ReadKeyPair(PemInput certificate, PemInput key);
absl::StatusOr<KeyPair> ReadKeyPairFiles(const std::string& cert_file, const std::string& key_file);
// Also takes one list in DER form. A damaged list is an error, because skipping it would admit revoked certificates.
absl::StatusOr<std::vector<CrlPtr>> ReadCrls(PemInput input);

std::string ToPem(const std::vector<Certificate>& certificates);
// Leaves out the CAs that their input does not trust for servers, because plain PEM cannot say so.
std::string ServerCasToPem(Bundle cas);

}  // namespace kvd::net::tls_internal
