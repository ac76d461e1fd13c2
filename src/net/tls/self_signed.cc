// Makes certificates: those of --auto-tls and --peer-auto-tls, and those of issuer.h.

#include "net/tls/self_signed.h"

#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>

#include <string>

#include "absl/strings/str_join.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/strings.h"
#include "net/tls/issuer.h"
#include "net/tls/tls_internal.h"

namespace kvd::net {

using tls_internal::BioPtr;
using tls_internal::KeyPtr;
using tls_internal::TakeSslError;
using tls_internal::TextOf;
using tls_internal::X509Ptr;

namespace {

absl::Status Failed() {
  return absl::InternalError(base::StrCat("cannot generate a self-signed certificate: ", TakeSslError()));
}

bool AddExtension(X509* certificate, int id, const std::string& value, X509* issuer = nullptr) {
  X509V3_CTX context;
  X509V3_set_ctx_nodb(&context);
  X509V3_set_ctx(&context, issuer != nullptr ? issuer : certificate, certificate, nullptr, nullptr, 0);
  X509_EXTENSION* extension = X509V3_EXT_conf_nid(nullptr, &context, id, value.c_str());
  const bool added = extension != nullptr && X509_add_ext(certificate, extension, -1) == 1;
  X509_EXTENSION_free(extension);
  return added;
}

std::string AltNames(absl::Span<const std::string> hosts) {
  std::vector<std::string> names;
  for (const std::string& host : hosts) {
    ASN1_OCTET_STRING* address = a2i_IPADDRESS(host.c_str());
    names.push_back(base::StrCat(address != nullptr ? "IP:" : "DNS:", host));
    ASN1_OCTET_STRING_free(address);
  }
  ERR_clear_error();
  return absl::StrJoin(names, ",");
}

// Its own issuer, and not signed yet. `field` and `value` are its name.
X509Ptr NewCertificate(EVP_PKEY* key, const char* field, const std::string& value,
                       std::chrono::seconds lifetime) {
  X509Ptr certificate(X509_new());
  if (certificate == nullptr || key == nullptr) return nullptr;
  X509* x = certificate.get();
  unsigned char serial[16];
  const tls_internal::Owned<X509_NAME, X509_NAME_free> name(X509_NAME_new());
  bool good = RAND_bytes(serial, sizeof serial) == 1 && name != nullptr;
  serial[0] &= 0x7f;
  BIGNUM* number = BN_bin2bn(serial, sizeof serial, nullptr);
  good = good && BN_to_ASN1_INTEGER(number, X509_get_serialNumber(x)) != nullptr;
  BN_free(number);
  good = good && X509_set_version(x, X509_VERSION_3) == 1 &&
         X509_NAME_add_entry_by_txt(name.get(), field, MBSTRING_UTF8,
                                    reinterpret_cast<const unsigned char*>(value.c_str()), -1, -1, 0) == 1 &&
         X509_set_subject_name(x, name.get()) == 1 && X509_set_issuer_name(x, name.get()) == 1 &&
         X509_set_pubkey(x, key) == 1 && X509_gmtime_adj(X509_getm_notBefore(x), 0) != nullptr &&
         X509_gmtime_adj(X509_getm_notAfter(x), lifetime.count()) != nullptr;
  return good ? std::move(certificate) : nullptr;
}

bool MakeLeaf(X509* x, absl::Span<const std::string> hosts, bool serves) {
  return x != nullptr && AddExtension(x, NID_basic_constraints, "critical,CA:FALSE") &&
         AddExtension(x, NID_key_usage, "critical,digitalSignature,keyEncipherment") &&
         AddExtension(x, NID_ext_key_usage, serves ? "serverAuth,clientAuth" : "clientAuth") &&
         (hosts.empty() || AddExtension(x, NID_subject_alt_name, AltNames(hosts)));
}

// Each curve gets the hash that TLS 1.3 pairs with it. rustls does not know P-256 with SHA-512.
const EVP_MD* DigestFor(EVP_PKEY* key) {
  if (EVP_PKEY_is_a(key, "ED25519") == 1) return nullptr;
  const int curve_bits = EVP_PKEY_is_a(key, "EC") == 1 ? EVP_PKEY_get_bits(key) : 0;
  return curve_bits > 384 ? EVP_sha512() : curve_bits > 256 ? EVP_sha384() : EVP_sha256();
}

bool Sign(X509* x, EVP_PKEY* key) {
  return X509_sign(x, key, DigestFor(key)) != 0;
}

X509Ptr MakeCertificate(EVP_PKEY* key, absl::Span<const std::string> hosts, uint64_t validity_years) {
  constexpr uint64_t kTooManyYears = 10'000;  // OpenSSL refuses them
  X509Ptr x =
      NewCertificate(key, "O", "etcd", std::chrono::days(365 * std::min(validity_years, kTooManyYears)));
  return MakeLeaf(x.get(), hosts, /*serves=*/true) && Sign(x.get(), key) ? std::move(x) : nullptr;
}

absl::StatusOr<PemKeyPair> PemOfPair(X509* certificate, EVP_PKEY* key) {
  const BioPtr chain(BIO_new(BIO_s_mem())), secret(BIO_new(BIO_s_mem()));
  if (PEM_write_bio_X509(chain.get(), certificate) != 1 ||
      PEM_write_bio_PrivateKey(secret.get(), key, nullptr, nullptr, 0, nullptr, nullptr) != 1)
    return Failed();
  return PemKeyPair{std::string(TextOf(chain.get())), std::string(TextOf(secret.get()))};
}

absl::Status WriteCertificate(const std::string& dir, X509* certificate) {
  const BioPtr text(BIO_new(BIO_s_mem()));
  if (PEM_write_bio_X509(text.get(), certificate) != 1) return Failed();
  return base::WriteFileAtomically(base::PosixFileSystem(), base::JoinPath(dir, "cert.pem"),
                                   TextOf(text.get()));
}

}  // namespace

absl::Status CheckSelfSignedCertificate(absl::Span<const std::string> hosts, uint64_t validity_years) {
  ERR_clear_error();
  const KeyPtr key(EVP_EC_gen("P-521"));
  return key == nullptr || MakeCertificate(key.get(), hosts, validity_years) == nullptr ? Failed()
                                                                                        : absl::OkStatus();
}

absl::Status MakeSelfSignedCertificate(const std::string& dir, absl::Span<const std::string> hosts,
                                       uint64_t validity_years) {
  base::FileSystem& fs = base::PosixFileSystem();
  const std::string cert_path = base::JoinPath(dir, "cert.pem");
  const std::string key_path = base::JoinPath(dir, "key.pem");
  auto has_cert = fs.Exists(cert_path);
  auto has_key = fs.Exists(key_path);
  if (!has_cert.ok()) return has_cert.status();
  if (!has_key.ok()) return has_key.status();
  if (*has_cert && *has_key) return absl::OkStatus();

  ERR_clear_error();
  KeyPtr key(EVP_EC_gen("P-521"));
  if (key == nullptr) return Failed();
  X509Ptr certificate = MakeCertificate(key.get(), hosts, validity_years);
  if (certificate == nullptr) return Failed();
  const BioPtr key_text(BIO_new(BIO_s_mem()));
  if (PEM_write_bio_PrivateKey(key_text.get(), key.get(), nullptr, nullptr, 0, nullptr, nullptr) != 1)
    return Failed();
  // A crash must not leave the old certificate beside the new key.
  if (absl::Status removed = *has_cert ? fs.Remove(cert_path) : absl::OkStatus(); !removed.ok())
    return removed;
  // CreateDirs and WriteFileAtomically give access to the current user only.
  if (absl::Status made = fs.CreateDirs(dir); !made.ok()) return made;
  if (absl::Status w = base::WriteFileAtomically(fs, key_path, TextOf(key_text.get())); !w.ok()) return w;
  if (absl::Status w = WriteCertificate(dir, certificate.get()); !w.ok()) return w;
  KVD_LOG(kInfo, "created a self-signed certificate", {"path", cert_path},
          {"hosts", std::vector<std::string>(hosts.begin(), hosts.end())},
          {"validity-years", validity_years});
  return absl::OkStatus();
}

absl::Status RenewSelfSignedCertificate(const std::string& dir, absl::Span<const std::string> hosts,
                                        uint64_t validity_years) {
  const absl::StatusOr<tls_internal::KeyPair> pair =
      tls_internal::ReadKeyPairFiles(base::JoinPath(dir, "cert.pem"), base::JoinPath(dir, "key.pem"));
  if (!pair.ok()) return pair.status();
  const X509Ptr certificate = MakeCertificate(pair->key.get(), hosts, validity_years);
  return certificate == nullptr ? Failed() : WriteCertificate(dir, certificate.get());
}

absl::StatusOr<std::string> MakeCa(const std::string& name) {
  const KeyPtr key(EVP_EC_gen("P-256"));
  const X509Ptr x = NewCertificate(key.get(), "CN", name, std::chrono::years(50));
  if (x == nullptr || X509_time_adj_ex(X509_getm_notBefore(x.get()), -1, 0, nullptr) == nullptr ||
      !AddExtension(x.get(), NID_basic_constraints, "critical,CA:TRUE,pathlen:0") ||
      !AddExtension(x.get(), NID_key_usage, "critical,keyCertSign,cRLSign") ||
      !AddExtension(x.get(), NID_subject_key_identifier, "hash") || !Sign(x.get(), key.get()))
    return Failed();
  const absl::StatusOr<PemKeyPair> pair = PemOfPair(x.get(), key.get());
  if (!pair.ok()) return pair.status();
  return pair->chain + pair->key;
}

absl::StatusOr<PemKeyPair> Issuer::Issue() const {
  const absl::StatusOr<tls_internal::KeyPair> ca = tls_internal::ReadKeyPair({label, pem}, {label, pem});
  if (!ca.ok()) return ca.status();
  X509* const signer = ca->chain.certificates.front().x509.get();
  if (X509_check_ca(signer) != 1) return absl::InvalidArgumentError(label + " is no CA");
  const KeyPtr key(EVP_EC_gen("P-256"));
  const X509Ptr x = NewCertificate(key.get(), "CN", common_name, lifetime);
  if (!MakeLeaf(x.get(), hosts, /*serves=*/!hosts.empty()) ||
      X509_set_issuer_name(x.get(), X509_get_subject_name(signer)) != 1 ||
      X509_set1_notBefore(x.get(), X509_get0_notBefore(signer)) != 1 ||
      !AddExtension(x.get(), NID_authority_key_identifier, "keyid", signer) ||
      !Sign(x.get(), ca->key.get())) {
    return absl::InvalidArgumentError(
        base::StrCat("cannot issue a certificate for \"", common_name, "\": ", TakeSslError()));
  }
  return PemOfPair(x.get(), key.get());
}

}  // namespace kvd::net
