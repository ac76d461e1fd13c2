// --cluster-file: the defaults of a member's settings.
#include <algorithm>

#include "base/strings.h"
#include "server/config/cluster_file.h"
#include "server/config/flag.h"
#include "server/config/input_text.h"
#include "server/config/own_place.h"
#include "server/config/protection.h"
#include "server/membership/peers_file.h"

namespace kvd::server::config_internal {
namespace {

// Both ports demand a certificate, unless the operator has turned that off. A port with certificate files of its own
// keeps them. `prefix`: "" or "peer-", as in --cert-file.
void UseIssuer(net::Issuer ca, const Urls& advertised, std::string_view prefix, TlsConfig& tls,
               Draft& draft) {
  const bool is_open =
      !tls.client_cert_auth && draft.sources.contains(base::StrCat(prefix, "client-cert-auth"));
  if (!tls.cert_file.empty()) {
    if (is_open || !tls.trusted_ca_file.empty()) return;
    return draft.Refuse(base::StrCat("--", prefix, "cert-file replaces the ", ca.label,
                                     " of the cluster file, so the port has no CA to verify "
                                     "certificates; set --",
                                     prefix, "trusted-ca-file, or --", prefix,
                                     "client-cert-auth=false to admit everybody"));
  }
  if (!tls.trusted_ca_file.empty() || !tls.client_cert_file.empty() || tls.auto_tls) {
    const char* const flag = tls.auto_tls                  ? "auto-tls"
                             : tls.trusted_ca_file.empty() ? "client-cert-file"
                                                           : "trusted-ca-file";
    draft.Refuse(base::StrCat("the ", ca.label, " of the cluster file conflicts with --", prefix, flag,
                              "; remove that, or give the port its own --", prefix, "cert-file"));
  }
  ca.hosts = {"localhost", "127.0.0.1", "::1"};
  for (const Url& url : advertised) {
    if (!url.IsSecure())
      draft.Refuse(
          base::StrCat("a cluster file needs TLS; remove or correct the setting with ", url.ToString()));
    if (!url.IsUnix()) ca.hosts.push_back(url.Hostname());
  }
  tls.issuer = std::move(ca);
  // With this CA each peer has a certificate, so an open peer port would serve only strangers.
  // In a configuration file, `false` shows no intent: etcd's sample file has that line.
  tls.client_cert_auth = !is_open || !prefix.empty() || draft.sources.contains("config-file");
}

// The data directory is known before the name only if it is given.
std::vector<Member> StoredMembers(const Draft& draft, const std::map<std::string, std::string>& settings) {
  std::string data_dir = draft.config.data_dir;
  if (!draft.sources.contains("data-dir") && settings.contains("data-dir"))
    data_dir = settings.at("data-dir");
  if (data_dir.empty()) data_dir = draft.config.name + ".etcd";
  return ReadPeers(base::PosixFileSystem(), MemberPath(data_dir));
}

// Without the file, a port that has no setting of its own would serve the data on localhost without TLS.
void CheckNeedsNoFile(const std::string& path, Draft& draft) {
  const std::vector<Member> members = StoredMembers(draft, {});
  const auto loses_tls = [&](const char* flag, std::vector<std::string> Member::*urls) {
    return !members.empty() && !draft.sources.contains(flag) &&
           std::ranges::all_of(members, [urls](const Member& member) {
             return !(member.*urls).empty() && (member.*urls).front().starts_with("https://");
           });
  };
  if (loses_tls("listen-peer-urls", &Member::peer_urls) ||
      loses_tls("listen-client-urls", &Member::client_urls))
    draft.Refuse(base::StrCat("the cluster file ", path,
                              " is missing, and the data are those of a cluster with TLS. Copy the file from "
                              "another member"));
}

}  // namespace

void ApplyClusterFile(Draft& draft) {
  Config& config = draft.config;
  const bool is_optional = config.cluster_file.starts_with('-');
  const std::string path = config.cluster_file.substr(is_optional ? 1 : 0);
  if (path.empty()) return;
  const absl::StatusOr<ClusterFile> file = ClusterFile::Read(path);
  if (is_optional && absl::IsNotFound(file.status())) return CheckNeedsNoFile(path, draft);
  if (!file.ok()) return draft.Refuse(std::string(file.status().message()));
  // The port for clients does not follow from a peer URL that the operator has chosen.
  constexpr char kOwnUrls[] = "initial-advertise-peer-urls";
  const bool has_own_urls = draft.sources.contains(kOwnUrls) || file->settings.contains(kOwnUrls);
  absl::StatusOr<Place> own =
      FindOwnPlace(has_own_urls ? ClusterFile::Members() : AddressesOf(StoredMembers(draft, file->settings)),
                   file->members, draft.sources.contains("name") ? config.name : "");
  if (!own.ok() && draft.sources.contains(kOwnUrls) && draft.sources.contains("name")) {
    // The machines in the file may all be gone.
    const ClusterFile::Members given =
        AddressesOf({{0, ToStrings(config.advertise_peer_urls), false, config.name, {}}});
    if (!given.empty()) own = FindOwnPlace({}, given, config.name);
  }
  if (!own.ok()) return draft.Refuse(std::string(own.status().message()));
  for (const auto& [name, at] : file->members) config.listed_peers.push_back(at.PeerUrl());
  const ClusterFile::Address listen{own->listen_host, own->address.port};
  std::map<std::string, std::string> settings = file->settings;
  settings.insert({{"name", own->name},
                   {"listen-client-urls", listen.ClientUrl()},
                   {"listen-peer-urls", listen.PeerUrl()},
                   {"advertise-client-urls", own->address.ClientUrl()},
                   {kOwnUrls, own->address.PeerUrl()},
                   {"initial-cluster", ClusterFile::InitialCluster(file->members)},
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
  config.cas_of_file = file->NameOfCas();
  UseIssuer(file->client_ca, config.advertise_client_urls, "", config.client_tls, draft);
  UseIssuer(file->peer_ca, config.advertise_peer_urls, "peer-", config.peer_tls, draft);
  if (!DemandsCertificate(config.client_tls))
    draft.warnings.push_back(
        {"--client-cert-auth is false, so clients need no certificate of the cluster file's CA", {}});
  // Whoever has a certificate of this CA can sign one for any address.
  config.peer_tls.skip_client_san_verification |= config.peer_tls.issuer.has_value();
}

}  // namespace kvd::server::config_internal
