#include "server/start/credentials.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "base/file_system.h"
#include "base/log.h"
#include "server/bootstrap/member_tls.h"

namespace kvd::server {
namespace {

absl::Status LoadTls(const Config& config, Credentials& credentials) {
  auto for_clients = ClientTls(config);
  if (!for_clients.ok()) return for_clients.status();
  auto for_peers = PeerTls(config);
  if (!for_peers.ok()) return for_peers.status();
  credentials.client_tls = *std::move(for_clients);
  credentials.peer_tls = *std::move(for_peers);
  return absl::OkStatus();
}

absl::Status LoadTokenKeys(const Config& config, base::Clock& clock, Credentials& credentials) {
  const absl::StatusOr<AuthTokenSettings> settings = ParseAuthToken(config.auth_token);
  if (!settings.ok()) return settings.status();
  if (!settings->unknown_options.empty()) {
    KVD_LOG(kWarn, "unknown options of --auth-token have no effect", {"options", settings->unknown_options});
  }
  if (settings->kind != AuthTokenSettings::Kind::kJwt) return absl::OkStatus();
  absl::StatusOr<std::unique_ptr<JwtTokens>> loaded =
      JwtTokens::Create({.method = settings->sign_method,
                         .private_key_file = settings->private_key_file,
                         .public_key_file = settings->public_key_file,
                         .time_to_live = settings->ttl},
                        base::PosixFileSystem(), clock);
  if (!loaded.ok())
    return {loaded.status().code(), absl::StrCat("--auth-token: ", loaded.status().message())};
  credentials.jwt = *std::move(loaded);
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<Credentials> LoadCredentials(const Config& config, base::Clock& clock) {
  Credentials credentials;
  absl::Status status = LoadTls(config, credentials);
  if (status.ok()) status = CheckOwnCertificates(config);
  if (status.ok()) status = LoadTokenKeys(config, clock, credentials);
  if (!status.ok()) return status;
  return credentials;
}

absl::Status AddOwnCertificates(const Config& config, Credentials& credentials) {
  if (!config.client_tls.auto_tls && !config.peer_tls.auto_tls) return absl::OkStatus();
  const absl::Status made = MakeOwnCertificates(config);
  return made.ok() ? LoadTls(config, credentials) : made;
}

}  // namespace kvd::server
