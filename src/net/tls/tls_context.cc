#include "net/tls/tls_context.h"

#include <openssl/x509v3.h>

#include <algorithm>
#include <array>
#include <set>
#include <utility>

#include "base/log.h"
#include "base/strings.h"
#include "net/tls/tls_internal.h"

namespace kvd::net {

using tls_internal::Bundle;
using tls_internal::Certificate;
using tls_internal::CrlPtr;
using tls_internal::Identity;
using tls_internal::KeyPair;
using tls_internal::Loaded;
using tls_internal::TakeSslError;
using tls_internal::Trust;
using tls_internal::WatchedFiles;

namespace {

constexpr const char* kTls13Suites =
    "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256";
constexpr const char* kGroups = "X25519:P-256:P-384:P-521";
// Go's groups, in the syntax of OpenSSL 3.5. Those before "/" win even at the cost of a round trip. A client sends key shares for
// those with "*". "?" skips a group that this build of OpenSSL lacks.
constexpr const char* kHybridGroups =
    "?*X25519MLKEM768:?SecP256r1MLKEM768:?SecP384r1MLKEM1024/*X25519:P-256:P-384:P-521";
constexpr unsigned long kFirstVersionWithMlKem = 0x30500000;
constexpr const char* kSignatureAlgorithms =
    "ECDSA+SHA256:ECDSA+SHA384:ECDSA+SHA512:ed25519:rsa_pss_rsae_sha256:rsa_pss_rsae_sha384:rsa_pss_rsae_"
    "sha512:"
    "RSA+SHA256:RSA+SHA384:RSA+SHA512";
constexpr long kMaxChainBytes = 256L * 1024;

absl::Status Invalid(std::string_view text) {
  return absl::InvalidArgumentError(base::ToAbsl(text));
}

int ToVersion(const std::string& text, int standard) {
  if (text == "TLS1.2") return TLS1_2_VERSION;
  if (text == "TLS1.3") return TLS1_3_VERSION;
  return standard;
}

absl::Status SetAlgorithms(const TlsOptions& options, SSL_CTX* context) {
  const absl::StatusOr<std::string> ciphers = tls_internal::ToCipherList(options);
  if (!ciphers.ok()) return ciphers.status();
  // OpenSSL's levels differ between distributions, and none has Go's rules. The lists here and VerifyChain take
  // their place.
  SSL_CTX_set_security_level(context, 0);
  SSL_CTX_set_min_proto_version(
      context, ciphers->empty() ? TLS1_3_VERSION : ToVersion(options.min_version, TLS1_2_VERSION));
  SSL_CTX_set_max_proto_version(context, ToVersion(options.max_version, 0));
  // The shared library may be newer than the headers.
  const char* groups = OpenSSL_version_num() >= kFirstVersionWithMlKem ? kHybridGroups : kGroups;
  if ((!ciphers->empty() && SSL_CTX_set_cipher_list(context, ciphers->c_str()) != 1) ||
      SSL_CTX_set_ciphersuites(context, kTls13Suites) != 1 ||
      SSL_CTX_set1_groups_list(context, groups) != 1 ||
      SSL_CTX_set1_sigalgs_list(context, kSignatureAlgorithms) != 1) {
    return Invalid(base::StrCat("the TLS cipher suites cannot be used: ", TakeSslError()));
  }
  return absl::OkStatus();
}

void SetBehavior(SSL_CTX* context) {
  // A server without the extension for renegotiation is accepted, as in Go.
  SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_LEGACY_SERVER_CONNECT | SSL_OP_NO_TICKET |
                                   SSL_OP_NO_COMPRESSION);
  SSL_CTX_set_num_tickets(context, 0);
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER |
                                SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
  SSL_CTX_set_read_ahead(context, 1);
  SSL_CTX_set_max_cert_list(context, kMaxChainBytes);
  SSL_CTX_set_cert_verify_callback(context, tls_internal::VerifyPeer, nullptr);
}

// A client with several certificates chooses one by the names of the CAs.
void SetServerBehavior(const std::vector<Certificate>& trusted, SSL_CTX* context) {
  SSL_CTX_set_options(context, SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA);
  SSL_CTX_set_alpn_select_cb(context, tls_internal::SelectProtocol, nullptr);
  std::set<std::string_view> named;
  for (const Certificate& ca : trusted) {
    if (named.insert(ca.subject).second) SSL_CTX_add_client_CA(context, ca.x509.get());
  }
}

void WarnOfSkipped(const Bundle& bundle) {
  for (const std::string& why : bundle.skipped) KVD_LOG(kWarn, "ignoring a certificate", {"error", why});
}

// The intermediate CAs of `leaf` that are in the trusted file, for peers that trust only the root.
std::vector<const Certificate*> IntermediatesOf(const Certificate& leaf,
                                                const std::vector<Certificate>& trusted) {
  std::vector<const Certificate*> chain;
  for (const Certificate* last = &leaf;;) {
    const Certificate* next = nullptr;
    for (const Certificate& ca : trusted) {
      if (std::ranges::count(chain, &ca) > 0 || !HasIssued(ca, *last)) continue;
      if (ca.self_issued()) return chain;
      if (next == nullptr || ca.not_after > next->not_after) next = &ca;
    }
    if (next == nullptr) return chain;
    chain.push_back(next);
    last = next;
  }
}

bool UseKeyPair(const KeyPair& pair, const std::vector<Certificate>& trusted, SSL_CTX* context) {
  const std::vector<Certificate>& chain = pair.chain.certificates;
  std::vector<const Certificate*> others;
  for (size_t i = 1; i < chain.size(); ++i) others.push_back(&chain[i]);
  if (others.empty()) others = IntermediatesOf(chain.front(), trusted);
  return SSL_CTX_use_certificate(context, chain.front().x509.get()) == 1 &&
         SSL_CTX_use_PrivateKey(context, pair.key.get()) == 1 &&
         std::ranges::all_of(others, [context](const Certificate* other) {
           return SSL_CTX_add1_chain_cert(context, other->x509.get()) == 1;
         });
}

absl::Status MakeSslContext(const TlsOptions& options, bool server, Identity& identity) {
  ERR_clear_error();
  identity.context.reset(SSL_CTX_new(server ? TLS_server_method() : TLS_client_method()));
  SSL_CTX* context = identity.context.get();
  if (context == nullptr) return absl::InternalError(TakeSslError());
  const std::vector<Certificate> none;
  const std::vector<Certificate>& cas =
      identity.named_cas == nullptr ? none : identity.named_cas->certificates;
  SetBehavior(context);
  if (server) SetServerBehavior(cas, context);
  if (absl::Status set = SetAlgorithms(options, context); !set.ok()) return set;
  if (identity.pair == nullptr || UseKeyPair(*identity.pair, cas, context)) return absl::OkStatus();
  return Invalid(base::StrCat("the certificate cannot be used: ", TakeSslError()));
}

template <typename T>
absl::Status Fetch(WatchedFiles<T>& files, std::shared_ptr<const T>& value) {
  absl::StatusOr<std::shared_ptr<const T>> current = files.Get();
  if (!current.ok()) return current.status();
  value = *std::move(current);
  return absl::OkStatus();
}

absl::StatusOr<KeyPair> LoadKeyPair(const std::string& cert_file, const std::string& key_file) {
  absl::StatusOr<KeyPair> pair = tls_internal::ReadKeyPairFiles(cert_file, key_file);
  if (!pair.ok()) return pair;
  WarnOfSkipped(pair->chain);
  tls_internal::IgnoreKeyUsage(pair->chain.certificates.front().x509.get());
  return pair;
}

std::unique_ptr<WatchedFiles<Bundle>> WatchCas(const TlsOptions& options) {
  if (options.issuer) {
    return std::make_unique<WatchedFiles<Bundle>>(std::vector<std::string>(), [ca = *options.issuer] {
      return tls_internal::ReadCas({ca.label, ca.pem});
    });
  }
  const std::string& path = options.trusted_ca_file;
  if (path.empty()) return tls_internal::WatchSystemCas();
  return std::make_unique<WatchedFiles<Bundle>>(std::vector{path}, [path]() -> absl::StatusOr<Bundle> {
    const absl::StatusOr<std::string> text = tls_internal::ReadTlsFile(path);
    if (!text.ok()) return text.status();
    absl::StatusOr<Bundle> cas = tls_internal::ReadCas({path, *text});
    if (cas.ok()) WarnOfSkipped(*cas);
    return cas;
  });
}

absl::StatusOr<std::vector<CrlPtr>> LoadCrls(const std::string& path) {
  const absl::StatusOr<std::string> text = tls_internal::ReadTlsFile(path);
  if (!text.ok()) return text.status();
  return tls_internal::ReadCrls({path, *text});
}

bool WasRenewed(const Certificate& ca, const std::vector<Certificate>& all) {
  return std::ranges::any_of(all, [&ca](const Certificate& other) {
    return other.not_after > ca.not_after && other.subject == ca.subject && other.key() != nullptr &&
           ca.key() != nullptr && EVP_PKEY_eq(other.key(), ca.key()) == 1;
  });
}

CertificateInUse Describe(const Certificate& certificate, const std::string& file, bool trusted) {
  return {.file = file,
          .trusted = trusted,
          .self_issued = certificate.self_issued(),
          .subject = tls_internal::NameText(X509_get_subject_name(certificate.x509.get())),
          .serial = tls_internal::SerialHex(certificate.x509.get()),
          .not_before = certificate.not_before,
          .not_after = certificate.not_after};
}

}  // namespace

void tls_internal::IgnoreKeyUsage(X509* certificate) {
  const int at = X509_get_ext_by_NID(certificate, NID_key_usage, -1);
  if (at < 0) return;
  constexpr unsigned char kAllUsages[] = {V_ASN1_BIT_STRING, 2, 0, 0xff};
  // Replacing the extension would make OpenSSL encode the certificate again, which breaks its signature.
  const ASN1_OCTET_STRING* usages = X509_EXTENSION_get_data(X509_get_ext(certificate, at));
  ASN1_OCTET_STRING_set(const_cast<ASN1_OCTET_STRING*>(usages), kAllUsages, sizeof kAllUsages);
}

TlsContext::Impl::Impl(TlsOptions tls_options)
    : options(std::move(tls_options)),
      trusted_(WatchCas(options)),
      revoked_({options.crl_file}, [this] { return LoadCrls(options.crl_file); }),
      server_pair_({options.cert_file, options.key_file},
                   [this] { return LoadKeyPair(options.cert_file, options.key_file); }),
      client_pair_({options.client_cert_file, options.client_key_file},
                   [this] { return LoadKeyPair(options.client_cert_file, options.client_key_file); }) {}

absl::StatusOr<Trust> TlsContext::Impl::CurrentTrust(bool with_cas) {
  Trust trust;
  absl::Status status;
  if (with_cas) status.Update(Fetch(*trusted_, trust.trusted));
  if (!options.crl_file.empty()) status.Update(Fetch(revoked_, trust.revoked));
  if (!status.ok()) return status;
  return trust;
}

absl::StatusOr<Loaded> TlsContext::Impl::Current(Side side) {
  absl::StatusOr<Trust> trust =
      CurrentTrust(side == Side::kServer ? options.DemandsCertificate() : !options.skip_verify);
  if (!trust.ok()) return trust.status();
  Loaded loaded{*std::move(trust)};
  absl::Status status;
  std::shared_ptr<const KeyPair> pair;
  if (side == Side::kClient && !options.client_cert_file.empty()) {
    status.Update(Fetch(client_pair_, pair));
  } else if (!options.cert_file.empty()) {
    status.Update(Fetch(server_pair_, pair));
  }
  if (!status.ok()) return status;
  const std::shared_ptr<const Bundle> named_cas = options.trusted_ca_file.empty() ? nullptr : loaded.trusted;

  base::MutexLock lock(mutex_);
  if (absl::Status renewed = RenewIssued(); !renewed.ok()) return renewed;
  if (issued_ != nullptr) pair = issued_;
  std::shared_ptr<const Identity>& identity = side == Side::kServer ? server_ : client_;
  if (identity == nullptr || identity->pair != pair || identity->named_cas != named_cas) {
    auto made = std::make_shared<Identity>(Identity{std::move(pair), named_cas, nullptr});
    if (absl::Status set = MakeSslContext(options, side == Side::kServer, *made); !set.ok()) return set;
    identity = std::move(made);
  }
  loaded.identity = identity;
  return loaded;
}

absl::Status TlsContext::Impl::RenewIssued() {
  if (!options.issuer) return absl::OkStatus();
  const int64_t needed_until = tls_internal::NowSeconds() + options.issuer->lifetime.count() * 2 / 3;
  if (issued_ != nullptr && issued_->chain.certificates.front().not_after >= needed_until)
    return absl::OkStatus();
  const absl::StatusOr<PemKeyPair> pem = options.issuer->Issue();
  if (!pem.ok()) return pem.status();
  absl::StatusOr<KeyPair> pair = tls_internal::ReadKeyPair({"", pem->chain}, {"", pem->key});
  if (pair.ok()) issued_ = std::make_shared<const KeyPair>(*std::move(pair));
  return pair.status();
}

bool TlsContext::Impl::FilesLoad() {
  // Each of them is read, also after one has failed.
  const std::array results = {options.trusted_ca_file.empty() || trusted_->Loads(),
                              options.crl_file.empty() || revoked_.Loads(),
                              options.cert_file.empty() || server_pair_.Loads(),
                              options.client_cert_file.empty() || client_pair_.Loads()};
  return std::ranges::count(results, false) == 0;
}

uint64_t TlsContext::Impl::FileVersion() const {
  return trusted_->version() + revoked_.version() + server_pair_.version() + client_pair_.version();
}

bool TlsContext::Impl::CheckOpenConnections() {
  if (!round_) {
    if (!connections.BeginRound()) return false;
    // This cannot fail: the handshake of a connection has read both files.
    round_ = CurrentTrust(/*with_cas=*/true).value();
  }
  if (!connections.ContinueRound(*round_)) round_.reset();
  return round_.has_value();
}

absl::Status TlsContext::Covers(const std::string& host) const {
  const absl::StatusOr<Loaded> loaded = impl_->Current(Impl::Side::kServer);
  if (!loaded.ok() || loaded->identity->pair == nullptr) return loaded.status();
  return CheckHost(loaded->identity->pair->chain.certificates.front().names, host);
}

std::vector<CertificateInUse> TlsContext::Impl::Certificates() {
  std::vector<CertificateInUse> all;
  const auto add_own = [&all](WatchedFiles<KeyPair>& files, const std::string& file) {
    std::shared_ptr<const KeyPair> pair;
    if (file.empty() || !Fetch(files, pair).ok()) return;
    for (const Certificate& one : pair->chain.certificates) all.push_back(Describe(one, file, false));
  };
  add_own(server_pair_, options.cert_file);
  if (options.client_cert_file != options.cert_file) add_own(client_pair_, options.client_cert_file);
  std::shared_ptr<const Bundle> cas;
  const std::string& source = options.issuer ? options.issuer->label : options.trusted_ca_file;
  if (source.empty() || !Fetch(*trusted_, cas).ok()) return all;
  for (const Certificate& ca : cas->certificates) {
    if (!WasRenewed(ca, cas->certificates)) all.push_back(Describe(ca, source, true));
  }
  return all;
}

TlsContext::~TlsContext() = default;

const TlsOptions& TlsContext::options() const {
  return impl_->options;
}

std::vector<CertificateInUse> TlsContext::Certificates() const {
  return impl_->Certificates();
}

absl::StatusOr<std::shared_ptr<const TlsContext>> TlsContext::Create(TlsOptions options) {
  if (options.cert_file.empty() != options.key_file.empty()) {
    return Invalid(base::StrCat("KeyFile and CertFile must both be present[key: ", options.key_file,
                                ", cert: ", options.cert_file, "]"));
  }
  if (options.client_cert_file.empty() != options.client_key_file.empty()) {
    return Invalid(base::StrCat("ClientKeyFile and ClientCertFile must both be present or both absent: key: ",
                                options.client_key_file, ", cert: ", options.client_cert_file));
  }
  if (!options.allowed_cns.empty() && !options.allowed_hostnames.empty()) {
    return Invalid("AllowedCNs and AllowedHostnames are mutually exclusive");
  }
  auto impl = std::make_shared<Impl>(std::move(options));
  if (!impl->options.cert_file.empty() || impl->options.issuer) {
    if (auto loaded = impl->Current(Impl::Side::kServer); !loaded.ok()) return loaded.status();
  }
  // Reading the many authorities of the system takes long, so it is postponed until they are needed.
  const bool own = !impl->options.trusted_ca_file.empty() || !impl->options.client_cert_file.empty();
  if (own) {
    if (auto loaded = impl->Current(Impl::Side::kClient); !loaded.ok()) return loaded.status();
  }
  return std::shared_ptr<const TlsContext>(new TlsContext(std::move(impl)));
}

}  // namespace kvd::net
