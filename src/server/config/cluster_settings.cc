// --cluster-file: the defaults of a member's settings.
#include "base/strings.h"
#include "server/config/cluster_file.h"
#include "server/config/flag.h"
#include "server/config/input_text.h"

namespace kvd::server::config_internal {
namespace {

// A port with certificate files of its own keeps them.
void UseIssuer(net::Issuer ca, const Urls& advertised, TlsConfig& tls, Draft& draft) {
  if (!tls.cert_file.empty()) return;
  if (!tls.trusted_ca_file.empty() || !tls.client_cert_file.empty() || tls.auto_tls)
    draft.Refuse(base::StrCat(
        "the ", ca.label,
        " of the cluster file conflicts with another setting for the certificates of that port"));
  ca.hosts = {"localhost", "127.0.0.1", "::1"};
  for (const Url& url : advertised) {
    if (!url.IsSecure())
      draft.Refuse(
          base::StrCat("a cluster file needs TLS; remove or correct the setting with ", url.ToString()));
    if (!url.IsUnix()) ca.hosts.push_back(url.Hostname());
  }
  tls.issuer = std::move(ca);
  tls.client_cert_auth = true;
}

}  // namespace

void ApplyClusterFile(Draft& draft) {
  Config& config = draft.config;
  const bool is_optional = config.cluster_file.starts_with('-');
  const std::string path = config.cluster_file.substr(is_optional ? 1 : 0);
  if (path.empty()) return;
  const absl::StatusOr<ClusterFile> file = ClusterFile::Read(path);
  if (is_optional && absl::IsNotFound(file.status())) return;
  const absl::StatusOr<ClusterFile::Place> own =
      file.ok() ? file->FindOwn(draft.sources.contains("name") ? config.name : "") : file.status();
  if (!own.ok()) return draft.Refuse(std::string(own.status().message()));
  std::string founders;
  for (const auto& [name, at] : file->founders)
    base::StrAppend(&founders, founders.empty() ? "" : ",", name, "=", at.PeerUrl());
  const ClusterFile::Address listen{own->listen_host, own->address.port};
  std::map<std::string, std::string> settings = file->settings;
  settings.insert({{"name", own->name},
                   {"listen-client-urls", listen.ClientUrl()},
                   {"listen-peer-urls", listen.PeerUrl()},
                   {"advertise-client-urls", own->address.ClientUrl()},
                   {"initial-advertise-peer-urls", own->address.PeerUrl()},
                   {"initial-cluster", founders},
                   {"initial-cluster-token", file->token},
                   {"initial-cluster-state", "auto"}});
  for (const auto& [name, value] : settings) {
    if (draft.sources.contains(name)) continue;
    const Flag* const flag = FindFlag(name);
    const absl::Status set =
        flag == nullptr || flag->group == FlagGroup::kMisc || flag->status == FlagStatus::kUnsupported
            ? absl::InvalidArgumentError("kvd has no such setting")
            : SetFlag(*flag, value, draft);
    if (!set.ok())
      return draft.Refuse(base::StrCat("the cluster file ", path, ": ", Quoted(name), ": ", set.message()));
    NoteGiven(*flag, path, draft);
  }
  UseIssuer(file->client_ca, config.advertise_client_urls, config.client_tls, draft);
  UseIssuer(file->peer_ca, config.advertise_peer_urls, config.peer_tls, draft);
  // Whoever has a certificate of this CA can sign one for any address.
  config.peer_tls.skip_client_san_verification |= config.peer_tls.issuer.has_value();
}

}  // namespace kvd::server::config_internal
