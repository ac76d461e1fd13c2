#include "client/channel/tls_setup.h"

#include <grpcpp/security/credentials.h>
#include <grpcpp/security/tls_credentials_options.h>
#include <openssl/err.h>
#include <openssl/pem.h>

#include <functional>
#include <utility>

#include "base/clock.h"
#include "base/strings.h"
#include "net/tls/certificate_check.h"

namespace kvd::channel {
namespace {

using grpc::experimental::TlsCustomVerificationCheckRequest;

// gRPC 1.51 needs a CA even if it verifies nothing, and a container may have none. This certificate is no CA, and
// nobody has its key.
constexpr char kUnusedRoot[] = R"(-----BEGIN CERTIFICATE-----
MIIBMzCB5qADAgECAhQ9WFCrrbL7aEy8ENvtVaAXZQJ40TAFBgMrZXAwETEPMA0G
A1UEAwwGdW51c2VkMB4XDTI2MTIyNjEyMzgzNVoXDTI2MTIyNzEyMzgzNVowETEP
MA0GA1UEAwwGdW51c2VkMCowBQYDK2VwAyEAM09n3BzBA+2PHVZkL59vA03b0bf4
4pDO92XzSE9lsWWjUDBOMB0GA1UdDgQWBBRb88D829BmciKVcogD9d7o/ljjTjAf
BgNVHSMEGDAWgBRb88D829BmciKVcogD9d7o/ljjTjAMBgNVHRMBAf8EAjAAMAUG
AytlcANBAK7xEqA0Vr4Ps/aC4B1sE+1QU4JSGYXZmNDwJSJxgSJOZY5D7TlQdoiW
uK5soabl9YCMDa5aspj8fCZxDvc5MQY=
-----END CERTIFICATE-----
)";

using PemReader = std::unique_ptr<BIO, decltype(&BIO_free)>;
using OwnedCertificate = std::unique_ptr<X509, decltype(&X509_free)>;

PemReader ReaderOf(const std::string& pem) {
  return {BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())), &BIO_free};
}

OwnedCertificate NextCertificate(const PemReader& reader) {
  return {PEM_read_bio_X509(reader.get(), nullptr, nullptr, nullptr), &X509_free};
}

class GoRulesVerifier final : public grpc::experimental::ExternalCertificateVerifier {
 public:
  explicit GoRulesVerifier(std::shared_ptr<const TlsSetup> setup) : setup_(std::move(setup)) {}

  bool Verify(TlsCustomVerificationCheckRequest* request, std::function<void(grpc::Status)>,
              grpc::Status* result) override {
    const grpc::string_ref chain = request->peer_cert_full_chain();
    const absl::Status verified = setup_->Verify({chain.data(), chain.size()});
    *result = verified.ok()
                  ? grpc::Status::OK
                  : grpc::Status(grpc::StatusCode::UNAUTHENTICATED, std::string(verified.message()));
    return true;  // the result is there
  }
  void Cancel(TlsCustomVerificationCheckRequest*) override {}

 private:
  const std::shared_ptr<const TlsSetup> setup_;
};

}  // namespace

absl::StatusOr<std::shared_ptr<const TlsSetup>> TlsSetup::Create(const Credentials& credentials,
                                                                 const Endpoint& server) {
  std::shared_ptr<TlsSetup> setup(new TlsSetup());
  setup->skip_verify_ = credentials.skip_verify;
  if (credentials.ca.text.empty()) setup->more_system_cas_ = credentials.more_system_cas.text;
  if (!credentials.ca.text.empty() && !credentials.skip_verify) {
    absl::StatusOr<std::string> ca = net::CheckCaBundle({credentials.ca.label, credentials.ca.text});
    if (!ca.ok()) return ca.status();
    setup->ca_ = *std::move(ca);
  }
  if (!credentials.certificate.text.empty() || !credentials.key.text.empty()) {
    if (absl::Status status = setup->SetIdentity(credentials); !status.ok()) return status;
  }
  if (!server.host.empty()) setup->names_.push_back(server.host);
  if (!server.socket_path.empty()) setup->names_.emplace_back("localhost");
  if (!credentials.other_name.empty()) setup->names_.push_back(credentials.other_name);
  if (!credentials.server_name.empty()) setup->names_ = {credentials.server_name};
  return setup;
}

absl::Status TlsSetup::SetIdentity(const Credentials& credentials) {
  absl::StatusOr<net::PemKeyPair> pair =
      net::CheckKeyPair({credentials.certificate.label, credentials.certificate.text},
                        {credentials.key.label, credentials.key.text});
  if (!pair.ok()) return pair.status();
  certificate_ = std::move(pair->chain);
  key_ = std::move(pair->key);
  // gRPC would only say that it has no address to connect to.
  const std::unique_ptr<SSL_CTX, decltype(&SSL_CTX_free)> context(SSL_CTX_new(TLS_client_method()),
                                                                  &SSL_CTX_free);
  const std::unique_ptr<SSL, decltype(&SSL_free)> ssl(SSL_new(context.get()), &SSL_free);
  const absl::Status usable = ssl ? UseIdentity(ssl.get()) : absl::InternalError("OpenSSL has no TLS");
  if (usable.ok()) return absl::OkStatus();
  return absl::InvalidArgumentError(
      base::StrCat(credentials.certificate.label, " cannot be used: ", usable.message()));
}

absl::Status TlsSetup::UseIdentity(SSL* ssl) const {
  if (!has_identity()) return absl::OkStatus();
  const PemReader chain = ReaderOf(certificate_);
  const std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)> key(
      PEM_read_bio_PrivateKey(ReaderOf(key_).get(), nullptr, nullptr, nullptr), &EVP_PKEY_free);
  bool used =
      SSL_use_certificate(ssl, NextCertificate(chain).get()) == 1 && SSL_use_PrivateKey(ssl, key.get()) == 1;
  while (used) {
    const OwnedCertificate next = NextCertificate(chain);
    if (next == nullptr) break;
    used = SSL_add1_chain_cert(ssl, next.get()) == 1;
  }
  const char* reason = ERR_reason_error_string(ERR_peek_last_error());
  ERR_clear_error();
  if (used) return absl::OkStatus();
  return absl::InvalidArgumentError(
      base::StrCat("OpenSSL refuses it (", reason != nullptr ? reason : "no reason",
                   "); an RSA key needs 2048 bits, and a signature needs SHA-256 or better"));
}

std::string TlsSetup::WhyIdentityIsInvalid() const {
  const OwnedCertificate own = NextCertificate(ReaderOf(certificate_));
  if (own == nullptr) return "";
  const time_t now = base::SystemClock().Wall() / std::chrono::seconds(1);
  if (ASN1_TIME_cmp_time_t(X509_get0_notAfter(own.get()), now) == -1) return "it has expired";
  return ASN1_TIME_cmp_time_t(X509_get0_notBefore(own.get()), now) > 0 ? "it is not valid yet" : "";
}

absl::Status TlsSetup::Verify(std::string_view chain) const {
  if (skip_verify_) return absl::OkStatus();
  absl::Status refused = absl::UnauthenticatedError("the server has shown no certificate");
  if (chain.empty()) return refused;
  for (const std::string& name : names_) {
    absl::Status status = net::CheckServerCertificate(chain, ca_, name);
    if (status.ok()) return status;
    if (!more_system_cas_.empty() && net::CheckServerCertificate(chain, more_system_cas_, name).ok()) {
      return absl::OkStatus();
    }
    if (name == names_.front()) refused = std::move(status);
  }
  return refused;
}

// Newer releases of gRPC prefer other providers, which 1.51 does not have.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
std::shared_ptr<grpc::ChannelCredentials> TlsSetup::ForGrpc() const {
  grpc::experimental::TlsChannelCredentialsOptions options;
  std::vector<grpc::experimental::IdentityKeyCertPair> identity;
  if (has_identity()) identity.push_back({key_, certificate_});
  // OpenSSL completes the client's chain from these roots.
  options.set_certificate_provider(std::make_shared<grpc::experimental::StaticDataCertificateProvider>(
      ca_.empty() ? kUnusedRoot : ca_, identity));
  options.watch_root_certs();
  if (has_identity()) options.watch_identity_key_cert_pairs();
  options.set_verify_server_certs(false);
  options.set_check_call_host(false);
  options.set_certificate_verifier(
      grpc::experimental::ExternalCertificateVerifier::Create<GoRulesVerifier>(shared_from_this()));
  return grpc::experimental::TlsCredentials(options);
}
#pragma GCC diagnostic pop

std::string ToPem(const STACK_OF(X509) * chain) {
  const std::unique_ptr<BIO, decltype(&BIO_free)> writer(BIO_new(BIO_s_mem()), &BIO_free);
  for (int i = 0; i < sk_X509_num(chain); ++i) PEM_write_bio_X509(writer.get(), sk_X509_value(chain, i));
  char* data = nullptr;
  const long size = BIO_get_mem_data(writer.get(), &data);
  return size > 0 ? std::string(data, static_cast<size_t>(size)) : "";
}

}  // namespace kvd::channel
