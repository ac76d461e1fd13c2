#include "server/auth/jwt_key.h"

#include <openssl/bio.h>
#include <openssl/crypto.h>
#include <openssl/ecdsa.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/pem.h>
#include <openssl/rsa.h>
#include <openssl/x509.h>

#include <utility>

#include "absl/strings/escaping.h"
#include "base/check.h"
#include "base/json.h"
#include "base/strings.h"

namespace kvd::server {
namespace {

template <auto Free>
struct Freer {
  template <typename T>
  void operator()(T* object) const {
    Free(object);
  }
};
using BioPtr = std::unique_ptr<BIO, Freer<BIO_free_all>>;
using KeyPtr = std::unique_ptr<EVP_PKEY, Freer<EVP_PKEY_free>>;
using CertificatePtr = std::unique_ptr<X509, Freer<X509_free>>;
using ContextPtr = std::unique_ptr<EVP_MD_CTX, Freer<EVP_MD_CTX_free>>;
using SignaturePtr = std::unique_ptr<ECDSA_SIG, Freer<ECDSA_SIG_free>>;

struct Method {
  std::string_view name;
  enum Family { kHmac, kRsa, kRsaPss, kEcdsa, kEd25519 } family;
  const EVP_MD* (*hash)();
  int curve_bits;  // of kEcdsa
};

const EVP_MD* NoHash() {
  return nullptr;
}

constexpr Method kMethods[] = {
    {"HS256", Method::kHmac, EVP_sha256, 0},    {"HS384", Method::kHmac, EVP_sha384, 0},
    {"HS512", Method::kHmac, EVP_sha512, 0},    {"RS256", Method::kRsa, EVP_sha256, 0},
    {"RS384", Method::kRsa, EVP_sha384, 0},     {"RS512", Method::kRsa, EVP_sha512, 0},
    {"PS256", Method::kRsaPss, EVP_sha256, 0},  {"PS384", Method::kRsaPss, EVP_sha384, 0},
    {"PS512", Method::kRsaPss, EVP_sha512, 0},  {"ES256", Method::kEcdsa, EVP_sha256, 256},
    {"ES384", Method::kEcdsa, EVP_sha384, 384}, {"ES512", Method::kEcdsa, EVP_sha512, 521},
    {"EdDSA", Method::kEd25519, NoHash, 0},
};

absl::Status Invalid(std::string_view text) {
  ERR_clear_error();
  return absl::InvalidArgumentError(base::ToAbsl(text));
}

const unsigned char* Bytes(std::string_view text) {
  return reinterpret_cast<const unsigned char*>(text.data());
}

std::string Encode(std::string_view bytes) {
  return absl::WebSafeBase64Escape(base::ToAbsl(bytes));
}

BioPtr Open(const std::string& text) {
  return BioPtr(BIO_new_mem_buf(text.data(), static_cast<int>(text.size())));
}

// Makes OpenSSL fail for encrypted keys instead of asking for a passphrase on the terminal.
int NoPassphrase(char*, int, int, void*) {
  return 0;
}

KeyPtr ReadPrivateKey(const std::string& pem) {
  return KeyPtr(PEM_read_bio_PrivateKey(Open(pem).get(), nullptr, NoPassphrase, nullptr));
}

KeyPtr ReadPublicKey(const std::string& pem) {
  KeyPtr key(PEM_read_bio_PUBKEY(Open(pem).get(), nullptr, NoPassphrase, nullptr));
  if (key != nullptr) return key;
  const CertificatePtr certificate(PEM_read_bio_X509(Open(pem).get(), nullptr, NoPassphrase, nullptr));
  return KeyPtr(certificate == nullptr ? nullptr : X509_get_pubkey(certificate.get()));
}

constexpr std::string_view kPemAdvice =
    "; save it whole as UTF-8, not as UTF-16 or DER, and without indentation, empty lines or a passphrase";

bool Suits(const Method& method, EVP_PKEY* key) {
  switch (method.family) {
    case Method::kHmac:
      return false;
    case Method::kRsa:
    case Method::kRsaPss:
      return EVP_PKEY_is_a(key, "RSA") == 1;
    case Method::kEcdsa:
      return EVP_PKEY_is_a(key, "EC") == 1 && EVP_PKEY_get_bits(key) == method.curve_bits;
    case Method::kEd25519:
      return EVP_PKEY_is_a(key, "ED25519") == 1;
  }
  return false;
}

// A token has the two numbers of an ECDSA signature one after the other, each as long as the curve's order.
// OpenSSL has them in DER.
std::string ToNumbers(std::string_view der, size_t size) {
  const unsigned char* at = Bytes(der);
  const SignaturePtr signature(d2i_ECDSA_SIG(nullptr, &at, static_cast<long>(der.size())));
  KVD_CHECK(signature != nullptr, "OpenSSL reads its own signatures");
  std::string numbers(2 * size, '\0');
  auto* out = reinterpret_cast<unsigned char*>(numbers.data());
  BN_bn2binpad(ECDSA_SIG_get0_r(signature.get()), out, static_cast<int>(size));
  BN_bn2binpad(ECDSA_SIG_get0_s(signature.get()), out + size, static_cast<int>(size));
  return numbers;
}

std::string ToDer(std::string_view numbers) {
  const SignaturePtr signature(ECDSA_SIG_new());
  const int size = static_cast<int>(numbers.size() / 2);
  ECDSA_SIG_set0(signature.get(), BN_bin2bn(Bytes(numbers), size, nullptr),
                 BN_bin2bn(Bytes(numbers) + size, size, nullptr));
  unsigned char* bytes = nullptr;
  const int length = i2d_ECDSA_SIG(signature.get(), &bytes);
  std::string der(reinterpret_cast<const char*>(bytes), static_cast<size_t>(length));
  OPENSSL_free(bytes);
  return der;
}

}  // namespace

struct JwtKey::Impl {
  const Method& method;
  bool can_sign = false;
  std::string secret = {};  // of kHmac
  KeyPtr key = nullptr;     // of all others

  size_t number_bytes() const { return (static_cast<size_t>(method.curve_bits) + 7) / 8; }

  std::string Mac(std::string_view text) const {
    unsigned char mac[EVP_MAX_MD_SIZE];
    unsigned size = 0;
    HMAC(method.hash(), secret.data(), static_cast<int>(secret.size()), Bytes(text), text.size(), mac, &size);
    return std::string(reinterpret_cast<const char*>(mac), size);
  }

  bool SetPadding(EVP_PKEY_CTX* context, int salt) const {
    return method.family != Method::kRsaPss ||
           (EVP_PKEY_CTX_set_rsa_padding(context, RSA_PKCS1_PSS_PADDING) > 0 &&
            EVP_PKEY_CTX_set_rsa_pss_saltlen(context, salt) > 0);
  }

  // Empty if the key is too short for the method.
  std::string SignatureOf(std::string_view text) const {
    if (method.family == Method::kHmac) return Mac(text);
    const ContextPtr context(EVP_MD_CTX_new());
    EVP_PKEY_CTX* settings = nullptr;
    size_t size = 0;
    std::string signature;
    if (EVP_DigestSignInit(context.get(), &settings, method.hash(), nullptr, key.get()) != 1 ||
        !SetPadding(settings, RSA_PSS_SALTLEN_DIGEST) ||
        EVP_DigestSign(context.get(), nullptr, &size, Bytes(text), text.size()) != 1) {
      return signature;
    }
    signature.resize(size);
    auto* out = reinterpret_cast<unsigned char*>(signature.data());
    if (EVP_DigestSign(context.get(), out, &size, Bytes(text), text.size()) != 1) return {};
    signature.resize(size);
    return method.family == Method::kEcdsa ? ToNumbers(signature, number_bytes()) : signature;
  }

  bool IsSignatureOf(std::string_view text, std::string signature) const {
    if (method.family == Method::kHmac) {
      const std::string mac = Mac(text);
      return mac.size() == signature.size() && CRYPTO_memcmp(mac.data(), signature.data(), mac.size()) == 0;
    }
    if (method.family == Method::kEcdsa) {
      if (signature.size() != 2 * number_bytes()) return false;
      signature = ToDer(signature);
    }
    const ContextPtr context(EVP_MD_CTX_new());
    EVP_PKEY_CTX* settings = nullptr;
    const bool valid =
        EVP_DigestVerifyInit(context.get(), &settings, method.hash(), nullptr, key.get()) == 1 &&
        SetPadding(settings, RSA_PSS_SALTLEN_AUTO) &&
        EVP_DigestVerify(context.get(), Bytes(signature), signature.size(), Bytes(text), text.size()) == 1;
    ERR_clear_error();
    return valid;
  }
};

JwtKey::JwtKey(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
JwtKey::~JwtKey() = default;

absl::StatusOr<std::shared_ptr<const JwtKey>> JwtKey::Create(std::string_view method,
                                                             const std::string& private_key,
                                                             const std::string& public_key) {
  const Method* known = nullptr;
  for (const Method& one : kMethods) {
    if (one.name == method) known = &one;
  }
  if (known == nullptr) return Invalid(base::StrCat("unknown signature method \"", method, "\""));
  std::unique_ptr<Impl> impl(new Impl{.method = *known, .can_sign = !private_key.empty()});
  if (known->family == Method::kHmac) {
    if (private_key.empty()) return Invalid(base::StrCat(method, " needs a secret as priv-key"));
    impl->secret = private_key;
    return std::shared_ptr<const JwtKey>(new JwtKey(std::move(impl)));
  }
  if (private_key.empty() && public_key.empty()) return Invalid("there is neither a priv-key nor a pub-key");
  KeyPtr of_public;
  if (!public_key.empty()) {
    of_public = ReadPublicKey(public_key);
    if (of_public == nullptr)
      return Invalid(base::StrCat("the pub-key holds no public key or certificate in PEM form", kPemAdvice));
  }
  impl->key = private_key.empty() ? std::move(of_public) : ReadPrivateKey(private_key);
  if (impl->key == nullptr)
    return Invalid(base::StrCat("the priv-key holds no private key in PEM form", kPemAdvice));
  if (of_public != nullptr && EVP_PKEY_eq(of_public.get(), impl->key.get()) != 1) {
    return Invalid("the priv-key and the pub-key do not belong together");
  }
  if (!Suits(*known, impl->key.get())) return Invalid(base::StrCat("the key is not one for ", method));
  if (impl->can_sign && impl->SignatureOf("").empty()) {
    return Invalid(base::StrCat("the key is too short for ", method));
  }
  ERR_clear_error();
  return std::shared_ptr<const JwtKey>(new JwtKey(std::move(impl)));
}

bool JwtKey::can_sign() const {
  return impl_->can_sign;
}

std::string JwtKey::Sign(std::string_view claims) const {
  const std::string head = base::StrCat(R"({"alg":")", impl_->method.name, R"(","typ":"JWT"})");
  std::string token = base::StrCat(Encode(head), ".", Encode(claims));
  const std::string signature = impl_->SignatureOf(token);
  base::StrAppend(&token, ".", Encode(signature));
  return token;
}

std::optional<std::string> JwtKey::Verify(std::string_view token) const {
  // The decoder below skips blanks and takes padding. With them one signature would make any number of
  // tokens.
  constexpr std::string_view kCharacters =
      "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_.";
  if (token.find_first_not_of(kCharacters) != std::string_view::npos) return std::nullopt;
  const size_t first = token.find('.');
  const size_t last = token.rfind('.');
  if (first == last || token.find('.', first + 1) != last) return std::nullopt;
  std::string head;
  std::string claims;
  std::string signature;
  if (!absl::WebSafeBase64Unescape(base::ToAbsl(token.substr(0, first)), &head) ||
      !absl::WebSafeBase64Unescape(base::ToAbsl(token.substr(first + 1, last - first - 1)), &claims) ||
      !absl::WebSafeBase64Unescape(base::ToAbsl(token.substr(last + 1)), &signature)) {
    return std::nullopt;
  }
  // The token does not choose how it is verified.
  const absl::StatusOr<base::Json> header = base::ParseJson(head);
  if (!header.ok() || !header->is_object()) return std::nullopt;
  const auto method = header->find("alg");
  if (method == header->end() || !method->is_string() ||
      method->get_ref<const std::string&>() != impl_->method.name) {
    return std::nullopt;
  }
  if (!impl_->IsSignatureOf(token.substr(0, last), std::move(signature))) return std::nullopt;
  return claims;
}

}  // namespace kvd::server
