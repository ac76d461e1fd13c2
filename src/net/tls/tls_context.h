// The TLS configuration of a server or client: certificates, certificate authorities, and the rules for the
// peer's certificate. The same context serves accepted and outgoing connections.
//
// Before each handshake, the files are read again if one of them has changed. Renewed certificates,
// authorities and revocation lists therefore need no restart. If the new files cannot be used, for example
// because certificate and key do not match yet, the previous ones stay in use and a warning is logged.
// Sessions are not resumed, so each connection passes all checks. They are those of Go's crypto/x509 (docs/tls.md).
//
// Thread-safety: thread-safe. Ownership: connections share the context.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "net/tls/issuer.h"

namespace kvd::net {

struct TlsOptions {
  // The certificate with its chain, and its key, in PEM files. Both must be set to accept connections.
  std::string cert_file, key_file;
  // Another certificate and key for outgoing connections. Empty: use the ones above.
  std::string client_cert_file, client_key_file;
  // PEM file with the authorities that may have signed the peer's certificate. Empty: those of the system.
  std::string trusted_ca_file;
  // In place of these files. The certificate is only in memory, and a handshake renews it after a third of its lifetime.
  std::optional<Issuer> issuer;
  // The certificates that were revoked, in PEM or DER form.
  std::string crl_file;
  // Clients must have a certificate. This is also the case if trusted_ca_file is set.
  bool client_cert_auth = false;
  bool DemandsCertificate() const { return client_cert_auth || !trusted_ca_file.empty(); }
  // Accept every certificate of a server.
  bool skip_verify = false;
  // The name that a server's certificate must have. Empty: the host of the URL.
  std::string server_name;
  bool accepts_url_host =
      false;  // a certificate for the host of the URL passes too, although server_name is set
  // If set, the peer's certificate must have one of these common names, or be valid for one of these hosts.
  std::vector<std::string> allowed_cns, allowed_hostnames;
  std::vector<std::string> cipher_suites;  // in Go's names; empty: suites that are considered safe
  std::string min_version, max_version;    // "TLS1.2" or "TLS1.3"; empty: from TLS 1.2 to the newest version
};

struct CertificateInUse {
  std::string file;
  bool trusted = false;  // a CA from trusted_ca_file; otherwise an own certificate or one of its chain
  bool self_issued = false;
  std::string subject;
  std::string serial;                     // hexadecimal
  int64_t not_before = 0, not_after = 0;  // seconds since 1970
};

class TlsContext {
 public:
  // Reads the files. Errors: kInvalidArgument; the text names the file or setting.
  static absl::StatusOr<std::shared_ptr<const TlsContext>> Create(TlsOptions options);
  ~TlsContext();
  TlsContext(const TlsContext&) = delete;
  TlsContext& operator=(const TlsContext&) = delete;

  const TlsOptions& options() const;
  // The certificates that the next handshake would use, that of cert_file first. Leaves out the CAs of the system, and
  // a trusted CA that is also there with the same key and a later expiry.
  std::vector<CertificateInUse> Certificates() const;
  // Errors: why the certificate of cert_file is not valid for the host.
  absl::Status Covers(const std::string& host) const;

  struct Impl;
  const std::shared_ptr<Impl>& impl() const { return impl_; }

 private:
  explicit TlsContext(std::shared_ptr<Impl> impl) : impl_(std::move(impl)) {}

  const std::shared_ptr<Impl> impl_;
};

// Checks names of cipher suites. Errors: kInvalidArgument with etcd's text for an unknown name.
absl::Status CheckTlsCipherSuites(absl::Span<const std::string> names);
// Those of the names that a context leaves out because their cipher is broken: 3DES and RC4.
std::vector<std::string> BrokenTlsCipherSuites(absl::Span<const std::string> names);
// False if the names leave no suite for TLS 1.2. A context then has only TLS 1.3 or, if max_version forbids that,
// the default suites.
bool HasTls12CipherSuite(absl::Span<const std::string> names);

// Creates a self-signed certificate for `hosts` (addresses and names) and its key, as cert.pem and key.pem in
// `dir`. Does nothing if both files exist. Errors: those of the file system.
absl::Status MakeSelfSignedCertificate(const std::string& dir, absl::Span<const std::string> hosts,
                                       uint64_t validity_years);

}  // namespace kvd::net
