#include "net/tls/certificate.h"

#include <openssl/core_names.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <ctime>
#include <set>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "base/strings.h"

namespace kvd::net::tls_internal {
namespace {

constexpr int kMinRsaBits = 1024;
constexpr int kMaxRsaExponentBits = 31;
constexpr int kKeyUsageBits = 9;
constexpr int kKeyCertSignBit = 5;

template <typename... T>
absl::Status Malformed(const T&... pieces) {
  return absl::UnauthenticatedError(base::StrCat("x509: ", pieces...));
}

std::string BytesOf(const ASN1_STRING* text) {
  if (text == nullptr || ASN1_STRING_length(text) == 0) return {};
  return {reinterpret_cast<const char*>(ASN1_STRING_get0_data(text)),
          static_cast<size_t>(ASN1_STRING_length(text))};
}

// Takes the buffer that an OpenSSL function has allocated.
std::string TakeBytes(unsigned char* bytes, int size) {
  std::string text =
      size > 0 ? std::string(reinterpret_cast<const char*>(bytes), static_cast<size_t>(size)) : "";
  OPENSSL_free(bytes);
  return text;
}

template <typename T>
std::string DerOf(const T* object, int (*encode)(const T*, unsigned char**)) {
  unsigned char* bytes = nullptr;
  const int size = encode(object, &bytes);
  return TakeBytes(bytes, size);
}

std::string OidText(const ASN1_OBJECT* oid) {
  char text[256] = "";
  OBJ_obj2txt(text, sizeof text, oid, 1);
  return text;
}

// OpenSSL has checked the strings in UTF-8 and UCS-2 while it decoded the name.
bool IsAttributeValue(const ASN1_STRING* value) {
  const std::string text = BytesOf(value);
  switch (ASN1_STRING_type(value)) {
    case V_ASN1_PRINTABLESTRING:
      return std::ranges::all_of(text, [](char c) {
        return absl::ascii_isalnum(static_cast<unsigned char>(c)) ||
               std::string_view(" '()+,-./:=?*&").find(c) != std::string_view::npos;
      });
    case V_ASN1_IA5STRING:
      return std::ranges::all_of(text, [](unsigned char c) { return absl::ascii_isascii(c); });
    case V_ASN1_NUMERICSTRING:
      return text.find_first_not_of("0123456789 ") == std::string::npos;
    case V_ASN1_UTF8STRING:
    case V_ASN1_BMPSTRING:
    case V_ASN1_T61STRING:
      return true;
    default:
      return false;
  }
}

absl::Status ReadName(const X509_NAME* name, std::string& der) {
  for (int i = 0; i < X509_NAME_entry_count(name); ++i) {
    if (!IsAttributeValue(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(name, i))))
      return Malformed("invalid RDNSequence: invalid attribute value in \"", NameText(name), "\"");
  }
  der = DerOf(name, i2d_X509_NAME);
  return absl::OkStatus();
}

absl::Status ReadTime(const ASN1_TIME* given, int64_t& seconds) {
  std::tm fields{};
  if (ASN1_TIME_to_tm(given, &fields) != 1) return Malformed("malformed validity");
  seconds = timegm(&fields);
  return absl::OkStatus();
}

std::string RsaKeyProblem(const EVP_PKEY* key) {
  const int bits = EVP_PKEY_get_bits(key);
  if (bits < kMinRsaBits) return base::StrCat("an RSA key of ", bits, " bits is insecure");
  BIGNUM* number = nullptr;
  EVP_PKEY_get_bn_param(key, OSSL_PKEY_PARAM_RSA_E, &number);
  const Owned<BIGNUM, BN_free> exponent(number);
  const int size = number == nullptr ? 0 : BN_num_bits(number);
  return size >= 2 && size <= kMaxRsaExponentBits && BN_is_odd(number) == 1
             ? ""
             : "the exponent of the RSA key is invalid";
}

absl::Status CheckCurve(const X509_ALGOR* algorithm, const unsigned char* point) {
  int type = 0;
  const void* parameter = nullptr;
  X509_ALGOR_get0(nullptr, &type, &parameter, algorithm);
  if (type != V_ASN1_OBJECT)
    return Malformed("invalid ECDSA parameters: the curve must be given by its name");
  const int curve = OBJ_obj2nid(static_cast<const ASN1_OBJECT*>(parameter));
  if (curve != NID_secp224r1 && curve != NID_X9_62_prime256v1 && curve != NID_secp384r1 &&
      curve != NID_secp521r1)
    return Malformed("unsupported elliptic curve ", OBJ_nid2sn(curve));
  constexpr unsigned char kUncompressed = 4;
  return *point == kUncompressed ? absl::OkStatus() : Malformed("the ECDSA key is in compressed form");
}

absl::Status ReadPublicKey(Certificate& certificate) {
  ASN1_OBJECT* oid = nullptr;
  X509_ALGOR* algorithm = nullptr;
  const unsigned char* bytes = nullptr;
  int size = 0;
  X509_PUBKEY_get0_param(&oid, &bytes, &size, &algorithm, X509_get_X509_PUBKEY(certificate.x509.get()));
  const int type = OBJ_obj2nid(oid);
  if (type != NID_rsaEncryption && type != NID_X9_62_id_ecPublicKey && type != NID_ED25519) {
    certificate.key_problem = base::StrCat("the key type ", OBJ_nid2sn(type), " is not supported");
    return absl::OkStatus();
  }
  if (certificate.key() == nullptr || size == 0) return Malformed("malformed public key");
  if (type == NID_rsaEncryption) certificate.key_problem = RsaKeyProblem(certificate.key());
  return type == NID_X9_62_id_ecPublicKey ? CheckCurve(algorithm, bytes) : absl::OkStatus();
}

// False for a type of name that has no meaning here.
bool AddName(const GENERAL_NAME* name, Names& names) {
  std::vector<std::string>* list = nullptr;
  if (name->type == GEN_DNS) list = &names.dns;
  if (name->type == GEN_EMAIL) list = &names.emails;
  if (name->type == GEN_URI) list = &names.uris;
  if (name->type == GEN_IPADD) list = &names.addresses;
  if (list == nullptr) return false;
  list->push_back(BytesOf(static_cast<const ASN1_STRING*>(GENERAL_NAME_get0_value(name, nullptr))));
  return true;
}

bool AddSubtrees(const STACK_OF(GENERAL_SUBTREE) * subtrees, Names& names) {
  bool all = true;
  for (int i = 0; i < sk_GENERAL_SUBTREE_num(subtrees); ++i)
    all = AddName(sk_GENERAL_SUBTREE_value(subtrees, i)->base, names) && all;
  return all;
}

// Reads one extension into a certificate.
class ExtensionReader {
 public:
  using Extension = std::remove_pointer_t<decltype(X509_get_ext(nullptr, 0))>;  // const since OpenSSL 4

  ExtensionReader(Extension* extension, Certificate& certificate)
      : extension_(extension),
        type_(OBJ_obj2nid(X509_EXTENSION_get_object(extension))),
        critical_(X509_EXTENSION_get_critical(extension) != 0),
        certificate_(certificate) {}

  absl::Status Read() {
    if (critical_ && (type_ == NID_subject_key_identifier || type_ == NID_authority_key_identifier ||
                      type_ == NID_info_access)) {
      return Malformed(OBJ_nid2ln(type_), " incorrectly marked critical");
    }
    switch (type_) {
      case NID_basic_constraints:
        return Decode<BASIC_CONSTRAINTS, BASIC_CONSTRAINTS_free>();
      case NID_key_usage:
        return Decode<ASN1_BIT_STRING, ASN1_BIT_STRING_free>();
      case NID_ext_key_usage:
        return Decode<EXTENDED_KEY_USAGE, EXTENDED_KEY_USAGE_free>();
      case NID_subject_alt_name:
        return Decode<GENERAL_NAMES, GENERAL_NAMES_free>();
      case NID_name_constraints:
        return Decode<NAME_CONSTRAINTS, NAME_CONSTRAINTS_free>();
      case NID_authority_key_identifier:
        return Decode<AUTHORITY_KEYID, AUTHORITY_KEYID_free>();
      case NID_subject_key_identifier:
        return ReadKeyId();
      case NID_policy_constraints:
      case NID_policy_mappings:
        certificate_.restricts_policies = true;
        break;
      case NID_certificate_policies:
      case NID_inhibit_any_policy:
      case NID_crl_distribution_points:
        break;
      default:
        NotUnderstood();
    }
    return absl::OkStatus();
  }

 private:
  absl::Status Invalid() const { return Malformed("invalid extension ", OBJ_nid2ln(type_)); }

  void NotUnderstood() {
    if (critical_) certificate_.unknown_critical_extension = OidText(X509_EXTENSION_get_object(extension_));
  }

  template <typename T, auto Free>
  absl::Status Decode() {
    const Owned<T, Free> value(static_cast<T*>(X509V3_EXT_d2i(extension_)));
    return value == nullptr ? Invalid() : Take(value.get());
  }

  absl::Status ReadKeyId() {
    const Owned<ASN1_OCTET_STRING, ASN1_OCTET_STRING_free> id(
        static_cast<ASN1_OCTET_STRING*>(X509V3_EXT_d2i(extension_)));
    certificate_.key_id = BytesOf(id.get());
    return id == nullptr ? Invalid() : absl::OkStatus();
  }

  absl::Status Take(const AUTHORITY_KEYID* id) {
    certificate_.issuer_key_id = BytesOf(id->keyid);
    return absl::OkStatus();
  }

  absl::Status Take(const BASIC_CONSTRAINTS* constraints) {
    certificate_.has_basic_constraints = true;
    certificate_.is_ca = constraints->ca != 0;
    if (constraints->pathlen == nullptr) return absl::OkStatus();
    int64_t length = 0;
    if (ASN1_INTEGER_get_int64(&length, constraints->pathlen) != 1 || length < 0) return Invalid();
    certificate_.max_path_length = length;
    return absl::OkStatus();
  }

  absl::Status Take(const ASN1_BIT_STRING* key_usage) {
    bool any = false;
    for (int bit = 0; bit < kKeyUsageBits; ++bit) any = any || ASN1_BIT_STRING_get_bit(key_usage, bit) != 0;
    certificate_.key_signs_certificates = !any || ASN1_BIT_STRING_get_bit(key_usage, kKeyCertSignBit) != 0;
    return absl::OkStatus();
  }

  absl::Status Take(const EXTENDED_KEY_USAGE* usages) {
    std::set<int> listed;
    for (int i = 0; i < sk_ASN1_OBJECT_num(usages); ++i)
      listed.insert(OBJ_obj2nid(sk_ASN1_OBJECT_value(usages, i)));
    if (listed.empty() || listed.contains(NID_anyExtendedKeyUsage)) return absl::OkStatus();
    certificate_.for_servers = listed.contains(NID_server_auth);
    certificate_.for_clients = listed.contains(NID_client_auth);
    return absl::OkStatus();
  }

  absl::Status Take(const GENERAL_NAMES* names) {
    for (int i = 0; i < sk_GENERAL_NAME_num(names); ++i)
      AddName(sk_GENERAL_NAME_value(names, i), certificate_.names);
    if (certificate_.names.empty()) NotUnderstood();
    return CheckNameSyntax(certificate_.names);
  }

  absl::Status Take(const NAME_CONSTRAINTS* given) {
    NameConstraints constraints;
    const bool permitted = AddSubtrees(given->permittedSubtrees, constraints.permitted);
    const bool excluded = AddSubtrees(given->excludedSubtrees, constraints.excluded);
    if (!permitted || !excluded) NotUnderstood();
    if (constraints.permitted.empty() && constraints.excluded.empty())
      return permitted && excluded ? Invalid() : absl::OkStatus();
    absl::Status status = CheckConstraintSyntax(constraints.permitted);
    status.Update(CheckConstraintSyntax(constraints.excluded));
    certificate_.name_constraints = std::move(constraints);
    return status;
  }

  Extension* const extension_;
  const int type_;
  const bool critical_;
  Certificate& certificate_;
};

absl::Status ReadExtensions(Certificate& certificate) {
  const X509* x509 = certificate.x509.get();
  std::set<std::string> seen;
  for (int i = 0; i < X509_get_ext_count(x509); ++i) {
    auto* extension = X509_get_ext(x509, i);
    const auto [oid, is_new] = seen.insert(OidText(X509_EXTENSION_get_object(extension)));
    if (!is_new) return Malformed("certificate contains duplicate extension with OID \"", *oid, "\"");
    if (absl::Status read = ExtensionReader(extension, certificate).Read(); !read.ok()) return read;
  }
  return absl::OkStatus();
}

absl::Status ReadFields(Certificate& certificate) {
  const X509* x509 = certificate.x509.get();
  const long version = X509_get_version(x509);
  if (version < X509_VERSION_1 || version > X509_VERSION_3) return Malformed("invalid version");
  if (ASN1_STRING_type(X509_get0_serialNumber(x509)) == V_ASN1_NEG_INTEGER)
    return Malformed("negative serial number");
  certificate.der = DerOf(x509, i2d_X509);
  absl::Status status = ReadName(X509_get_subject_name(x509), certificate.subject);
  status.Update(ReadName(X509_get_issuer_name(x509), certificate.issuer));
  status.Update(ReadTime(X509_get0_notBefore(x509), certificate.not_before));
  status.Update(ReadTime(X509_get0_notAfter(x509), certificate.not_after));
  status.Update(ReadPublicKey(certificate));
  if (version == X509_VERSION_3) status.Update(ReadExtensions(certificate));
  return status;
}

}  // namespace

absl::StatusOr<Certificate> ParseCertificate(X509Ptr x509) {
  Certificate certificate;
  certificate.x509 = std::move(x509);
  const absl::Status status =
      certificate.x509 == nullptr ? Malformed("malformed certificate") : ReadFields(certificate);
  ERR_clear_error();
  if (!status.ok()) return status;
  return certificate;
}

std::string CommonName(const X509* certificate) {
  const X509_NAME* subject = X509_get_subject_name(certificate);
  int last = -1;
  for (int at = -1; (at = X509_NAME_get_index_by_NID(subject, NID_commonName, at)) >= 0;) last = at;
  if (last < 0) return {};
  unsigned char* utf8 = nullptr;
  const int size = ASN1_STRING_to_UTF8(&utf8, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, last)));
  return TakeBytes(utf8, size);
}

std::string NameText(const X509_NAME* name) {
  const BioPtr text(BIO_new(BIO_s_mem()));
  X509_NAME_print_ex(text.get(), name, 0,
                     XN_FLAG_RFC2253 & ~static_cast<unsigned long>(ASN1_STRFLGS_ESC_MSB));
  return TextOf(text.get());
}

std::string SerialHex(const X509* certificate) {
  const Owned<BIGNUM, BN_free> number(ASN1_INTEGER_to_BN(X509_get0_serialNumber(certificate), nullptr));
  char* hex = number == nullptr ? nullptr : BN_bn2hex(number.get());
  std::string text = hex == nullptr ? "" : absl::AsciiStrToLower(hex);
  OPENSSL_free(hex);
  return text;
}

std::string TimeText(int64_t seconds) {
  const std::time_t at = seconds;
  std::tm fields{};
  char text[32] = "";
  if (gmtime_r(&at, &fields) != nullptr) std::strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", &fields);
  return text;
}

}  // namespace kvd::net::tls_internal
