// Shared by the source files of net/tls: smart pointers for OpenSSL's objects, and the implementation of
// TlsContext.
#pragma once

#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <sys/stat.h>

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "net/tls/tls_context.h"

namespace kvd::net {
namespace tls_internal {

template <auto Free>
struct Freer {
  template <typename T>
  void operator()(T* object) const {
    Free(object);
  }
};
using SslPtr = std::unique_ptr<SSL, Freer<SSL_free>>;
using X509Ptr = std::unique_ptr<X509, Freer<X509_free>>;
using CrlPtr = std::unique_ptr<X509_CRL, Freer<X509_CRL_free>>;
using BioPtr = std::unique_ptr<BIO, Freer<BIO_free_all>>;
using KeyPtr = std::unique_ptr<EVP_PKEY, Freer<EVP_PKEY_free>>;

// Returns the text of the first error in OpenSSL's queue, and empties the queue.
std::string TakeSslError();

// The certificates that system_cas.h describes.
std::vector<X509Ptr> ReadSystemCas();

struct CipherLists {
  std::string tls12;  // in OpenSSL's names; empty if there is no suite for TLS 1.2
};
absl::StatusOr<CipherLists> ToCipherLists(absl::Span<const std::string> names);

// The callback with which a server selects the protocol (ALPN).
int SelectProtocol(SSL* ssl, const unsigned char** out, unsigned char* out_length,
                   const unsigned char* offered, unsigned offered_length, void*);

// The contents of the files at one time.
struct Loaded {
  ~Loaded() { SSL_CTX_free(context); }

  SSL_CTX* context = nullptr;
  std::vector<CrlPtr> revoked;
};

}  // namespace tls_internal

struct TlsContext::Impl {
  enum class Side { kServer, kClient };

  explicit Impl(TlsOptions tls_options) : options(std::move(tls_options)) {}

  // The contents of the files, read again if they have changed.
  absl::StatusOr<std::shared_ptr<const tls_internal::Loaded>> Current(Side side);

  const TlsOptions options;

 private:
  struct FileState {
    bool there = false;
    dev_t device = 0;
    ino_t inode = 0;
    off_t size = 0;
    timespec modified{}, changed{};

    bool operator==(const FileState& other) const;
  };
  struct State {
    std::vector<FileState> files;  // at the latest attempt to load them
    std::shared_ptr<const tls_internal::Loaded> loaded;
  };

  struct Pair {
    const std::string& cert;
    const std::string& key;
  };

  Pair OwnPair(Side side) const;
  std::vector<std::string> Files(Side side) const;
  static FileState Look(const std::string& path);
  absl::StatusOr<std::shared_ptr<const tls_internal::Loaded>> Load(Side side) const;
  absl::Status LoadTrust(Side side, SSL_CTX* context) const;
  absl::Status LoadOwn(Side side, SSL_CTX* context) const;
  absl::Status LoadRevoked(tls_internal::Loaded& loaded) const;

  base::Mutex mutex_;
  std::optional<State> server_ ABSL_GUARDED_BY(mutex_);
  std::optional<State> client_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::net
