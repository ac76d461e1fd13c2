#include "server/bootstrap/member_tls.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "base/file_system.h"
#include "base/strings.h"
#include "net/tls/self_signed.h"

namespace kvd::server {
namespace {

using net::TlsContext;
using net::TlsOptions;

bool MakesItsOwn(const TlsConfig& tls) {
  return tls.auto_tls && tls.cert_file.empty();
}

std::string OwnDir(const Config& config, std::string_view side) {
  return base::JoinPath(base::JoinPath(config.data_dir, "fixtures"), side);
}

absl::StatusOr<bool> HasOwnPair(const Config& config, std::string_view side) {
  base::FileSystem& fs = base::PosixFileSystem();
  absl::StatusOr<bool> has_cert = fs.Exists(base::JoinPath(OwnDir(config, side), "cert.pem"));
  if (!has_cert.value_or(false)) return has_cert;
  return fs.Exists(base::JoinPath(OwnDir(config, side), "key.pem"));
}

bool HasLogFiles(const Config& config) {
  const absl::StatusOr<std::vector<std::string>> names = base::PosixFileSystem().List(config.WalDir());
  return names.ok() &&
         std::ranges::any_of(*names, [](const std::string& name) { return name.ends_with(".wal"); });
}

absl::StatusOr<TlsOptions> OptionsOf(const Config& config, const TlsConfig& tls, std::string_view side) {
  TlsOptions options;
  options.cert_file = tls.cert_file;
  options.key_file = tls.key_file;
  options.issuer = tls.issuer;
  if (MakesItsOwn(tls)) {
    const absl::StatusOr<bool> made = HasOwnPair(config, side);
    if (!made.ok()) return made.status();
    if (*made) {
      options.cert_file = base::JoinPath(OwnDir(config, side), "cert.pem");
      options.key_file = base::JoinPath(OwnDir(config, side), "key.pem");
    }
    // No authority signs such a certificate.
    options.skip_verify = true;
  }
  options.client_cert_file = tls.client_cert_file;
  options.client_key_file = tls.client_key_file;
  options.trusted_ca_file = tls.trusted_ca_file;
  options.crl_file = tls.crl_file;
  options.client_cert_auth = tls.client_cert_auth;
  options.allowed_cns = tls.allowed_cns;
  options.allowed_hostnames = tls.allowed_hostnames;
  options.cipher_suites = config.cipher_suites;
  options.min_version = config.tls_min_version;
  options.max_version = config.tls_max_version;
  return options;
}

absl::StatusOr<std::shared_ptr<const TlsContext>> Create(std::string_view what,
                                                         absl::StatusOr<TlsOptions> options) {
  if (!options.ok()) return options.status();
  auto context = TlsContext::Create(*std::move(options));
  if (context.ok()) return context;
  return absl::InvalidArgumentError(base::StrCat(what, ": ", context.status().message()));
}

std::vector<std::string> OwnHosts(const Config& config, std::string_view side) {
  std::vector<std::string> hosts;
  const auto add = [&hosts](const Urls& urls) {
    for (const Url& url : urls) {
      if (url.IsUnix()) continue;
      // A certificate has no place for the zone of an address.
      const std::string host = url.Hostname().substr(0, url.Hostname().find('%'));
      if (!host.empty() && std::ranges::count(hosts, host) == 0) hosts.push_back(host);
    }
  };
  if (side == "peer") {
    add(config.listen_peer_urls);
  } else {
    for (const Urls* urls : config.ListenClientLists()) add(*urls);
  }
  return hosts;
}

// A context that has no certificate yet and verifies no server does not read the trusted file.
absl::Status CheckTrustedFile(const Config& config, std::string_view side) {
  const bool peers = side == "peer";
  if (!peers && !config.ServesClientsWithTls()) return absl::OkStatus();
  TlsOptions options;
  options.trusted_ca_file = (peers ? config.peer_tls : config.client_tls).trusted_ca_file;
  return Create(peers ? "TLS for peers" : "TLS for clients", std::move(options)).status();
}

}  // namespace

absl::StatusOr<std::shared_ptr<const TlsContext>> ClientTls(const Config& config) {
  if (!config.ServesClientsWithTls()) return std::shared_ptr<const TlsContext>();
  return Create("TLS for clients", OptionsOf(config, config.client_tls, "client"));
}

absl::StatusOr<std::shared_ptr<const TlsContext>> PeerTls(const Config& config) {
  auto options = OptionsOf(config, config.peer_tls, "peer");
  if (!options.ok()) return options.status();
  const TlsConfig& tls = config.peer_tls;
  if (tls.trusted_ca_file.empty()) {
    // With DNS discovery the certificates are for the domain. etcd demands that only until the member has data,
    // because the hosts then no longer come from DNS.
    options->server_name = config.discovery_srv;
    options->accepts_url_host = !config.discovery_srv.empty() && HasLogFiles(config);
  }
  return Create("TLS for peers", std::move(options));
}

absl::StatusOr<std::shared_ptr<const TlsContext>> DiscoveryTls(const Config& config) {
  TlsOptions options;
  options.client_cert_file = config.discovery.cert;
  options.client_key_file = config.discovery.key;
  options.trusted_ca_file = config.discovery.cacert;
  options.skip_verify = config.discovery.insecure_skip_tls_verify;
  return Create("TLS for the discovery service (--discovery-cert, --discovery-key, --discovery-cacert)",
                options);
}

bool MakesOwnCertificate(const Config& config, std::string_view side) {
  return MakesItsOwn(side == "peer" ? config.peer_tls : config.client_tls);
}

absl::Status CheckOwnCertificates(const Config& config) {
  absl::Status status;
  for (const std::string_view side : {"client", "peer"}) {
    if (!MakesOwnCertificate(config, side) || HasOwnPair(config, side).value_or(false)) continue;
    status.Update(CheckTrustedFile(config, side));
    status.Update(
        net::CheckSelfSignedCertificate(OwnHosts(config, side), config.self_signed_cert_validity_years));
  }
  return status;
}

absl::Status MakeOwnCertificates(const Config& config) {
  for (const std::string_view side : {"client", "peer"}) {
    if (!MakesOwnCertificate(config, side)) continue;
    absl::Status made = net::MakeSelfSignedCertificate(OwnDir(config, side), OwnHosts(config, side),
                                                       config.self_signed_cert_validity_years);
    if (!made.ok()) return made;
  }
  return absl::OkStatus();
}

absl::Status RenewOwnCertificate(const Config& config, std::string_view side) {
  return net::RenewSelfSignedCertificate(OwnDir(config, side), OwnHosts(config, side),
                                         config.self_signed_cert_validity_years);
}

}  // namespace kvd::server
