#include "server/config/protection.h"

#include <algorithm>
#include <string>
#include <string_view>

#include "absl/strings/match.h"
#include "base/strings.h"
#include "net/client/proxy.h"

namespace kvd::server {
namespace {

// All URLs for clients, or all for peers.
struct Port {
  std::string_view side;    // "client" or "peer", as in --client-crl-file
  std::string_view prefix;  // "" or "peer-", as in --cert-file
  const TlsConfig& tls;
  bool has_tls = false;
  Urls plain = {};  // serve keys or Raft messages without TLS

  std::string ListenFlag() const { return base::StrCat("listen-", side, "-urls"); }
};

bool HasSecureUrl(const Urls& urls) {
  return std::ranges::any_of(urls, &Url::IsSecure);
}

void AddUrls(const Urls& urls, Port& port) {
  port.has_tls = port.has_tls || HasSecureUrl(urls);
  std::ranges::copy_if(urls, std::back_inserter(port.plain), [](const Url& url) { return !url.IsSecure(); });
}

// A setting that chooses among the certificates of clients. Empty if there is none.
std::string FilterOf(const Port& port) {
  if (!port.tls.allowed_cns.empty()) return base::StrCat("--", port.side, "-cert-allowed-cn");
  if (!port.tls.allowed_hostnames.empty()) return base::StrCat("--", port.side, "-cert-allowed-hostname");
  return port.tls.crl_file.empty() ? "" : base::StrCat("--", port.side, "-crl-file");
}

// The strictest setting that needs TLS. Empty if there is none.
std::string RequestForTls(const Port& port) {
  const TlsConfig& tls = port.tls;
  if (tls.issuer && tls.client_cert_auth) return "--cluster-file";
  const char* const flag = tls.client_cert_auth           ? "client-cert-auth"
                           : !tls.trusted_ca_file.empty() ? "trusted-ca-file"
                           : !tls.cert_file.empty()       ? "cert-file"
                           : tls.auto_tls                 ? "auto-tls"
                                                          : nullptr;
  return flag == nullptr ? "" : base::StrCat("--", port.prefix, flag);
}

// A self-signed certificate keeps nobody out. It only encrypts, which traffic within the machine does not need.
bool LosesNothingWithoutTls(const Port& port) {
  const auto is_local = [](const Url& url) { return url.IsUnix() || net::IsLoopbackHost(url.Hostname()); };
  return port.tls.auto_tls && port.tls.cert_file.empty() && !DemandsCertificate(port.tls) &&
         std::ranges::all_of(port.plain, is_local);
}

// `may_lack_tls`: the member needs the settings for its own connections to others.
void CheckPort(const Port& port, bool may_lack_tls, ParseResult& settings) {
  if (!port.has_tls && port.plain.empty()) return;
  if (const std::string filter = FilterOf(port); !filter.empty() && !DemandsCertificate(port.tls)) {
    settings.problems.push_back({base::StrCat(filter, " would keep nobody out, because the ", port.side,
                                              " port demands no certificate; set --", port.prefix,
                                              "trusted-ca-file, or remove ", filter)});
  }
  const std::string request = RequestForTls(port);
  if (request.empty()) return;
  // A URL without TLS beside one with TLS is the operator's choice. The default URL is not.
  const bool is_chosen = port.has_tls && settings.Given(port.ListenFlag());
  if (!port.plain.empty() && !is_chosen && !may_lack_tls && !LosesNothingWithoutTls(port)) {
    settings.problems.push_back(
        {base::StrCat(request, " would not protect the ", port.side, " port, because ", Join(port.plain),
                      " has no TLS; give --", port.ListenFlag(), " an https URL, or remove ", request)});
    return;
  }
  for (const Url& url : port.plain) {
    settings.warnings.push_back({base::StrCat("this URL has no TLS, so ", request, " does not protect it"),
                                 {{base::StrCat(port.side, "-url"), url.ToString()}}});
  }
}

// While a cluster turns on peer TLS, its members first get certificates and keep their http URLs (docs/tls.md).
bool MayLackPeerTls(const Port& peers, const ParseResult& settings, bool has_data) {
  const Config& config = settings.config;
  // A proxy may end TLS for this member, but the member then sees no certificates.
  if (HasSecureUrl(config.advertise_peer_urls))
    return settings.Given("listen-peer-urls") && !peers.tls.client_cert_auth && FilterOf(peers).empty();
  const bool founds_without_tls = !has_data && config.initial_cluster_state == ClusterState::kNew &&
                                  config.library.join.empty() && !config.initial_cluster.empty() &&
                                  !absl::StrContains(config.initial_cluster, "s://");
  return !founds_without_tls;
}

// No CA signs these certificates, so no peer could show one that passes.
void CheckSelfSignedPeers(ParseResult& settings) {
  const TlsConfig& tls = settings.config.peer_tls;
  if (!tls.auto_tls || !tls.client_cert_auth || !tls.cert_file.empty() || !tls.client_cert_file.empty() ||
      !tls.trusted_ca_file.empty())
    return;
  settings.problems.push_back(
      {"--peer-client-cert-auth cannot verify the certificates of --peer-auto-tls; set --peer-cert-file, "
       "--peer-key-file and --peer-trusted-ca-file, or remove --peer-client-cert-auth"});
}

}  // namespace

bool DemandsCertificate(const TlsConfig& tls) {
  return tls.client_cert_auth || !tls.trusted_ca_file.empty();
}

void CheckProtection(ParseResult& settings, bool has_data) {
  const Config& config = settings.config;
  Port clients{"client", "", config.client_tls, HasSecureUrl(config.listen_metrics_urls)};
  AddUrls(config.listen_client_urls, clients);
  AddUrls(config.listen_client_http_urls, clients);
  CheckPort(clients, /*may_lack_tls=*/false, settings);

  Port peers{"peer", "peer-", config.peer_tls};
  AddUrls(config.listen_peer_urls, peers);
  CheckPort(peers, MayLackPeerTls(peers, settings, has_data), settings);
  if (!config.listen_peer_urls.empty()) CheckSelfSignedPeers(settings);
}

}  // namespace kvd::server
