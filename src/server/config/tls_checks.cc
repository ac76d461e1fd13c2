// Checks TLS settings against the schemes of the URLs, with etcd's rules and texts.

#include <string>

#include "base/strings.h"
#include "net/tls/tls_context.h"
#include "server/config/flag.h"
#include "server/config/protection.h"

namespace kvd::server::config_internal {
namespace {

bool HasPair(const TlsConfig& tls) {
  return tls.issuer || !tls.cert_file.empty() || !tls.key_file.empty();
}

absl::Status CheckPairs(std::string_view prefix, const TlsConfig& tls) {
  if (tls.cert_file.empty() != tls.key_file.empty()) {
    return Invalid(base::StrCat("--", prefix, "cert-file, --", prefix,
                                "key-file: KeyFile and CertFile must both be present[key: ", tls.key_file,
                                ", cert: ", tls.cert_file, "]"));
  }
  if (tls.client_cert_file.empty() != tls.client_key_file.empty()) {
    return Invalid(
        base::StrCat("--", prefix, "client-cert-file, --", prefix,
                     "client-key-file: ClientKeyFile and ClientCertFile must both be present or both "
                     "absent: key: ",
                     tls.client_key_file, ", cert: ", tls.client_cert_file));
  }
  if (!tls.allowed_cns.empty() && !tls.allowed_hostnames.empty()) {
    return Invalid(base::StrCat("--", prefix.empty() ? "client-" : prefix, "cert-allowed-cn and --",
                                prefix.empty() ? "client-" : prefix,
                                "cert-allowed-hostname are mutually exclusive"));
  }
  return absl::OkStatus();
}

absl::Status CheckUrls(const Config& config) {
  const bool clients = HasPair(config.client_tls) || config.client_tls.auto_tls;
  const std::pair<const char*, const Urls*> lists[] = {
      {"listen-client-urls", &config.listen_client_urls},
      {"listen-client-http-urls", &config.listen_client_http_urls},
      {"listen-metrics-urls", &config.listen_metrics_urls},
  };
  for (const auto& [flag, urls] : lists) {
    for (const Url& url : *urls) {
      if (!url.IsSecure() || clients) continue;
      return Invalid(base::StrCat("--", flag,
                                  ": TLS key/cert (--cert-file, --key-file) must be provided for client url ",
                                  url.ToString(), " with HTTPS scheme"));
    }
  }
  for (const Url& url : config.listen_peer_urls) {
    if (!url.IsSecure() || HasPair(config.peer_tls) || config.peer_tls.auto_tls) continue;
    return Invalid(
        base::StrCat("--listen-peer-urls: cannot listen on TLS for ", url.host,
                     ": KeyFile and CertFile are not presented (--peer-cert-file, --peer-key-file)"));
  }
  return absl::OkStatus();
}

void AdviseAboutCipherSuites(const Config& config, std::vector<Notice>& warnings) {
  for (const std::string& name : net::BrokenTlsCipherSuites(config.cipher_suites)) {
    warnings.push_back({"ignoring a broken cipher suite of --cipher-suites", {{"cipher-suite", name}}});
  }
  if (net::HasTls12CipherSuite(config.cipher_suites)) return;
  warnings.push_back({base::StrCat("--cipher-suites has no usable suite for TLS 1.2; ",
                                   config.tls_max_version == "TLS1.2" ? "using the default suites"
                                                                      : "only TLS 1.3 is enabled"),
                      {}});
}

// etcd drops all other TLS settings of a side that makes its own certificate.
void AdviseAboutAutoTls(const TlsConfig& tls, bool peers, std::vector<Notice>& warnings) {
  if (!tls.auto_tls || HasPair(tls) || !DemandsCertificate(tls)) return;
  if (peers) {
    if (tls.trusted_ca_file.empty() && tls.client_cert_file.empty()) return;  // CheckProtection refuses that
    warnings.push_back(
        {"peers need a certificate of a trusted CA, which those of --peer-auto-tls are not; etcd "
         "ignores --peer-client-cert-auth and --peer-trusted-ca-file here",
         {}});
  } else {
    warnings.push_back(
        {"clients need a certificate of a trusted CA; etcd ignores --client-cert-auth and "
         "--trusted-ca-file beside --auto-tls",
         {}});
  }
}

}  // namespace

absl::Status CheckTls(const Config& config) {
  absl::Status status = CheckUrls(config);
  if (config.ServesClientsWithTls()) status.Update(CheckPairs("", config.client_tls));
  status.Update(CheckPairs("peer-", config.peer_tls));
  if (absl::Status suites = net::CheckTlsCipherSuites(config.cipher_suites); !suites.ok()) {
    status.Update(Invalid(base::StrCat("--cipher-suites: ", suites.message())));
  }
  const bool makes = config.client_tls.auto_tls || config.peer_tls.auto_tls;
  if (makes &&
      (config.self_signed_cert_validity_years == 0 || config.self_signed_cert_validity_years > 1000)) {
    status.Update(Invalid(base::StrCat("--self-signed-cert-validity: cannot generate self signed cert: ",
                                       config.self_signed_cert_validity_years,
                                       " is invalid, it should be greater than 0 (and at most 1000)")));
  }
  return status;
}

void AdviseTls(const Config& config, std::vector<Notice>& warnings) {
  if (config.client_tls.auto_tls && HasPair(config.client_tls)) {
    warnings.push_back({"ignoring client auto TLS since certs given", {}});
  }
  if (config.peer_tls.auto_tls && HasPair(config.peer_tls)) {
    warnings.push_back({"ignoring peer auto TLS since certs given", {}});
  }
  AdviseAboutAutoTls(config.client_tls, false, warnings);
  AdviseAboutAutoTls(config.peer_tls, true, warnings);
  AdviseAboutCipherSuites(config, warnings);
}

}  // namespace kvd::server::config_internal
