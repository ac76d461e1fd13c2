// The checked credentials for one endpoint, and their form for gRPC. gRPC does the handshake, but does not judge
// the server's certificate: its rules differ from Go's, for example for the name *.etcd.
//
// Thread-safety: immutable.
#pragma once

#include <openssl/ssl.h>

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/channel/credentials.h"
#include "client/channel/endpoint.h"

namespace grpc {
class ChannelCredentials;
}

namespace kvd::channel {

class TlsSetup : public std::enable_shared_from_this<TlsSetup> {
 public:
  // Errors: kInvalidArgument; the text names the label of what cannot be used, and the cause.
  static absl::StatusOr<std::shared_ptr<const TlsSetup>> Create(const Credentials& credentials,
                                                                const Endpoint& server);

  // `chain`: the server's certificates as PEM, its own first. Errors: kUnauthenticated.
  absl::Status Verify(std::string_view chain) const;
  // A connection with these credentials is used only if Verify accepts the server.
  std::shared_ptr<grpc::ChannelCredentials> ForGrpc() const;

  // The identity is the client's certificate with its key.
  bool has_identity() const { return !certificate_.empty(); }
  // Errors: kInvalidArgument if OpenSSL refuses the identity, for example for a short key.
  absl::Status UseIdentity(SSL* ssl) const;
  // "it has expired", or empty if the client's certificate is valid now.
  std::string WhyIdentityIsInvalid() const;

 private:
  TlsSetup() = default;
  absl::Status SetIdentity(const Credentials& credentials);

  std::string ca_, more_system_cas_, certificate_, key_;
  bool skip_verify_ = false;
  std::vector<std::string> names_;  // the server's certificate needs one of them
};

// Empty for null.
std::string ToPem(const STACK_OF(X509) * chain);

}  // namespace kvd::channel
