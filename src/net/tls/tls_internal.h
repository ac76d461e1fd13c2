// Shared by the source files of net/tls: the implementation of TlsContext, and what it needs from the other files.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/mutex.h"
#include "net/tls/chain.h"
#include "net/tls/open_connections.h"
#include "net/tls/openssl_objects.h"
#include "net/tls/peer_check.h"
#include "net/tls/pem_files.h"
#include "net/tls/tls_context.h"
#include "net/tls/watched_files.h"

namespace kvd::net {
namespace tls_internal {

// Seconds since 1970.
inline int64_t NowSeconds() {
  return std::chrono::duration_cast<std::chrono::seconds>(base::SystemClock().Wall()).count();
}

// The CAs of the system. They are read at the first Get.
std::unique_ptr<WatchedFiles<Bundle>> WatchSystemCas();

// The suites of TLS 1.2 in OpenSSL's names, the preferred one first; "" if only TLS 1.3 is left.
absl::StatusOr<std::string> ToCipherList(const TlsOptions& options);

// The callbacks with which a server selects the protocol (ALPN), and both sides verify their peer.
int SelectProtocol(SSL* ssl, const unsigned char** out, unsigned char* out_length,
                   const unsigned char* offered, unsigned offered_length, void*);
int VerifyPeer(X509_STORE_CTX* store, void*);

// In TLS 1.2 OpenSSL refuses an ECDSA certificate whose key usage lacks digitalSignature, and has no option against
// that. This changes the decoded extension. The bytes that are sent and verified stay the same.
void IgnoreKeyUsage(X509* certificate);

// OpenSSL's settings for one side of the connections, and what they were made from.
struct Identity {
  std::shared_ptr<const KeyPair> pair;      // null: a client without a certificate
  std::shared_ptr<const Bundle> named_cas;  // of trusted_ca_file, or null
  Owned<SSL_CTX, SSL_CTX_free> context;
};

// The contents of the files at the start of a handshake.
struct Loaded : Trust {
  std::shared_ptr<const Identity> identity = {};
};

}  // namespace tls_internal

struct TlsContext::Impl {
  enum class Side { kServer, kClient };

  explicit Impl(TlsOptions tls_options);

  // Reads the files that have changed. Each kind is read by itself, so that half a renewal of the certificate does
  // not delay a revocation.
  absl::StatusOr<tls_internal::Loaded> Current(Side side);
  std::vector<CertificateInUse> Certificates();
  // As in tls_checks.h.
  bool FilesLoad();
  uint64_t FileVersion() const;
  bool CheckOpenConnections();

  const TlsOptions options;
  tls_internal::OpenConnections connections;

 private:
  absl::StatusOr<tls_internal::Trust> CurrentTrust(bool with_cas);
  absl::Status RenewIssued() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const std::unique_ptr<tls_internal::WatchedFiles<tls_internal::Bundle>> trusted_;
  tls_internal::WatchedFiles<std::vector<tls_internal::CrlPtr>> revoked_;
  tls_internal::WatchedFiles<tls_internal::KeyPair> server_pair_, client_pair_;
  std::optional<tls_internal::Trust> round_;  // while CheckOpenConnections is within a round
  base::Mutex mutex_;
  std::shared_ptr<const tls_internal::KeyPair> issued_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<const tls_internal::Identity> server_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<const tls_internal::Identity> client_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::net
