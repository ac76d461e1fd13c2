#include "net/tls/tls_checks.h"

#include <vector>

#include "base/strings.h"
#include "net/tls/tls_internal.h"

namespace kvd::net {

bool FilesLoad(const TlsContext& context) {
  return context.impl()->FilesLoad();
}

uint64_t FileVersion(const TlsContext& context) {
  return context.impl()->FileVersion();
}

absl::Status CheckOwnCertificate(const TlsContext& context, const std::optional<std::string>& host) {
  using Side = TlsContext::Impl::Side;
  const TlsOptions& options = context.options();
  const std::string& file =
      host || options.client_cert_file.empty() ? options.cert_file : options.client_cert_file;
  if (file.empty() || (host ? options.skip_verify : !options.DemandsCertificate())) return absl::OkStatus();
  const auto own = context.impl()->Current(host ? Side::kServer : Side::kClient);
  if (!own.ok()) return own.status();
  const auto peer = context.impl()->Current(host ? Side::kClient : Side::kServer);
  if (!peer.ok()) return peer.status();
  std::vector<tls_internal::X509Ptr> presented;
  for (const tls_internal::Certificate& certificate : own->identity->pair->chain.certificates)
    presented.push_back(tls_internal::Share(certificate.x509.get()));
  const std::optional<tls_internal::Refusal> refusal = CheckPeer(options, *peer, presented, host);
  if (!refusal) return absl::OkStatus();
  const absl::StatusCode code = refusal->is_of_allowed_names ? absl::StatusCode::kPermissionDenied
                                : refusal->code == X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY
                                    ? absl::StatusCode::kUnauthenticated
                                    : absl::StatusCode::kInvalidArgument;
  return {code, base::StrCat(file, " is refused as the certificate of a ", host ? "server" : "client", ": ",
                             refusal->text)};
}

bool CheckOpenConnections(const TlsContext& context) {
  return context.impl()->CheckOpenConnections();
}

}  // namespace kvd::net
