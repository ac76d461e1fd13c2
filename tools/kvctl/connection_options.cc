#include "connection_options.h"

#include <cerrno>
#include <cstdlib>
#include <system_error>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "base/strings.h"

namespace kvd::ctl {
namespace {

absl::Status ReadCredentials(const GlobalOptions& options, channel::Credentials* to) {
  const std::string& flag = options.flag_prefix;
  absl::Status status = to->certificate.Read(flag + "cert", options.cert);
  status.Update(to->key.Read(flag + "key", options.key));
  status.Update(to->ca.Read(flag + "cacert", options.cacert));
  if (!status.ok()) return status;
  if (options.cert.empty() != options.key.empty()) {
    return absl::InvalidArgumentError(base::StrCat(
        "KeyFile and CertFile must both be present[key: ", options.key, ", cert: ", options.cert, "]"));
  }
  if (options.issuer && options.cacert.empty()) to->ca.text = options.issuer->Cas().value_or("");
  if (options.issuer && options.cert.empty()) {
    const absl::StatusOr<net::PemKeyPair> pair = options.issuer->Issue();
    if (!pair.ok()) return pair.status();
    to->certificate.text = pair->chain;
    to->key.text = pair->key;
  }
  constexpr char kGrpcRoots[] = "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH";
  const char* roots = std::getenv(kGrpcRoots);
  if (roots != nullptr && options.cacert.empty()) {
    to->more_system_cas.Read(kGrpcRoots, roots).IgnoreError();  // as gRPC does
  }
  return absl::OkStatus();
}

}  // namespace

bool DemandsTls(const GlobalOptions& options) {
  return options.issuer || !options.cacert.empty() || !options.cert.empty() || !options.insecure_transport ||
         options.insecure_skip_tls_verify;
}

absl::StatusOr<channel::Options> ConnectionOptions(const GlobalOptions& options) {
  channel::Options connection = {.proxy = channel::ProxyFromEnvironment(),
                                 .keepalive_time = options.keepalive_time,
                                 .keepalive_timeout = options.keepalive_timeout,
                                 .max_send_bytes = options.max_request_bytes,
                                 .max_receive_bytes = options.max_recv_bytes};
  channel::Credentials& credentials = connection.credentials;
  if (absl::Status status = ReadCredentials(options, &credentials); !status.ok()) return status;
  credentials.tls = DemandsTls(options);
  credentials.skip_verify = options.insecure_skip_tls_verify;
  if (!options.insecure_discovery) credentials.other_name = options.discovery_srv;
  // With certificates, etcdctl uses TLS at a Unix socket too. kvctl also reaches a socket without TLS, such
  // as that of a shared store.
  connection.plain_too = channel::PlainToo::kAtSockets;
  return connection;
}

std::string WithAdvice(const channel::Fault& fault, const GlobalOptions& options) {
  using Kind = channel::Fault::Kind;
  const std::string& flag = options.flag_prefix;
  switch (fault.kind) {
    case Kind::kWantsTls:
      return base::StrCat(fault.text, ": use https:// and ", flag, "cacert");
    case Kind::kHasNoTls:
      return base::StrCat(fault.text, ": use http://");
    case Kind::kPeerPort:
      return base::StrCat(fault.text,
                          ": use one of the member's --advertise-client-urls, usually with port 2379");
    case Kind::kServerCertificate:
      if (!absl::StrContains(fault.text, "unknown authority")) break;
      return base::StrCat(fault.text, ": give the CA that signed it as ", flag, "cacert");
    case Kind::kDemandsClientCertificate:
      return base::StrCat(fault.text, ": give ", flag, "cert and ", flag, "key");
    case Kind::kRefusesClientCertificate:
      return base::StrCat(fault.text, ": ", flag,
                          "cert must be valid and signed by the member's --trusted-ca-file");
    case Kind::kUncertain:
    case Kind::kRespondsToTest:
    case Kind::kOther:
      break;
  }
  return fault.text;
}

}  // namespace kvd::ctl
