// The certificates and keys of a member.
//
// Thread-safety: functions of their arguments; they read files. Errors: kInvalidArgument, with the setting
// that is wrong; those of the file system.
#pragma once

#include <memory>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/clock.h"
#include "net/tls/tls_context.h"
#include "server/auth/jwt_tokens.h"
#include "server/config/config.h"

namespace kvd::server {

struct Credentials {
  std::shared_ptr<const net::TlsContext> client_tls;  // null: no client URL needs TLS
  std::shared_ptr<const net::TlsContext> peer_tls;
  std::unique_ptr<JwtTokens> jwt;  // null: tokens are simple ones
};

// Reads all files and writes none. Checks that missing certificates of --auto-tls can be created. The clock
// must outlive the result.
absl::StatusOr<Credentials> LoadCredentials(const Config& config, base::Clock& clock);

// Creates the missing certificates of --auto-tls and --peer-auto-tls, and loads them.
absl::Status AddOwnCertificates(const Config& config, Credentials& credentials);

}  // namespace kvd::server
