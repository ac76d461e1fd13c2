#include "net/tls/chain.h"

#include <openssl/x509v3.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/strings.h"

namespace kvd::net::tls_internal {
namespace {

// These two bound the work that a peer can cause before it is authenticated.
constexpr int kMaxIssuersTried = 100;
constexpr int kMaxRsaBits = 8192;

using Path = std::vector<const Certificate*>;  // the peer's certificate first

template <typename... T>
Refusal Refuse(int code, const T&... pieces) {
  return {code, base::StrCat("x509: ", pieces...)};
}

std::string QuotedSubject(const Certificate& certificate) {
  return base::StrCat("\"", NameText(X509_get_subject_name(certificate.x509.get())), "\"");
}

bool HasSafeSignatureAlgorithm(X509* certificate) {
  uint32_t flags = 0;
  switch (X509_get_signature_nid(certificate)) {
    case NID_sha256WithRSAEncryption:
    case NID_sha384WithRSAEncryption:
    case NID_sha512WithRSAEncryption:
    case NID_ecdsa_with_SHA256:
    case NID_ecdsa_with_SHA384:
    case NID_ecdsa_with_SHA512:
    case NID_ED25519:
      return true;
    case NID_rsassaPss:
      // The flag means SHA-256 or longer, the same hash for the mask, and a salt of the hash's size.
      return X509_get_signature_info(certificate, nullptr, nullptr, nullptr, &flags) == 1 &&
             (flags & X509_SIG_INFO_TLS) != 0;
    default:
      return false;
  }
}

// Why `issuer` does not count as the signer of `certificate`; "" if it does.
std::string SignatureProblem(const Certificate& issuer, const Certificate& certificate) {
  // Certificates before version 3 have no extensions with which they could say that they are CAs.
  if (!issuer.is_ca && X509_get_version(issuer.x509.get()) == X509_VERSION_3) return "it is not a CA";
  if (!issuer.key_signs_certificates) return "its key usage lacks keyCertSign";
  if (!issuer.key_problem.empty()) return issuer.key_problem;
  X509* x509 = certificate.x509.get();
  if (!HasSafeSignatureAlgorithm(x509))
    return base::StrCat("insecure or unsupported signature algorithm ",
                        OBJ_nid2ln(X509_get_signature_nid(x509)));
  const bool verified = X509_verify(x509, issuer.key()) == 1;
  ERR_clear_error();
  return verified ? "" : "the signature is not from its key";
}

// The checks that need no other certificate.
std::optional<Refusal> CheckAlone(const Certificate& certificate, const ChainRules& rules) {
  if (!certificate.unknown_critical_extension.empty()) {
    return Refuse(X509_V_ERR_CERT_REJECTED, "unhandled critical extension ",
                  certificate.unknown_critical_extension, " in ", QuotedSubject(certificate));
  }
  if (rules.now && (*rules.now < certificate.not_before || *rules.now > certificate.not_after)) {
    const bool early = *rules.now < certificate.not_before;
    return Refuse(early ? X509_V_ERR_CERT_NOT_YET_VALID : X509_V_ERR_CERT_HAS_EXPIRED,
                  "certificate has expired or is not yet valid: current time ", TimeText(*rules.now),
                  early ? " is before " : " is after ",
                  TimeText(early ? certificate.not_before : certificate.not_after), " for ",
                  QuotedSubject(certificate));
  }
  if (rules.server ? certificate.for_servers : certificate.for_clients) return std::nullopt;
  return Refuse(X509_V_ERR_INVALID_PURPOSE,
                "certificate specifies an incompatible key usage: ", QuotedSubject(certificate), " lacks ",
                rules.server ? "serverAuth" : "clientAuth");
}

// A trusted file can limit the usages of a certificate. The limit also holds for the copy that a peer presents.
std::optional<Refusal> CheckPresented(const Certificate& certificate, absl::Span<const Certificate> trusted,
                                      const ChainRules& rules) {
  const auto listed = std::ranges::find(trusted, certificate.der, &Certificate::der);
  return CheckAlone(listed == trusted.end() ? certificate : *listed, rules);
}

std::optional<Refusal> CheckRevocations(const Path& path, const ChainRules& rules) {
  for (size_t i = 0; rules.is_revoked && i < path.size(); ++i) {
    if (!rules.is_revoked(*path[i], i + 1 < path.size() ? path[i + 1] : nullptr)) continue;
    const std::string serial = SerialHex(path[i]->x509.get());
    // This text is that of etcd.
    if (i == 0)
      return Refusal{X509_V_ERR_CERT_REVOKED,
                     base::StrCat("transport: certificate serial ", serial, " revoked")};
    return Refuse(X509_V_ERR_CERT_REVOKED, "the CA ", QuotedSubject(*path[i]), " with the serial ", serial,
                  " is revoked");
  }
  return std::nullopt;
}

// Whether the CA may stand above these certificates.
std::optional<Refusal> CheckConstraints(const Certificate& ca, const Path& below) {
  if (ca.max_path_length && std::ssize(below) - 1 > *ca.max_path_length) {
    return Refuse(X509_V_ERR_PATH_LENGTH_EXCEEDED, "too many intermediates for path length constraint of ",
                  QuotedSubject(ca));
  }
  if (!ca.name_constraints) return std::nullopt;
  for (const Certificate* certificate : below) {
    const absl::Status permitted = CheckNameConstraints(*ca.name_constraints, certificate->names);
    if (!permitted.ok()) return Refusal{X509_V_ERR_CERT_REJECTED, std::string(permitted.message())};
  }
  return std::nullopt;
}

// The policies of the trusted certificate, which is the last, do not count.
bool HasValidPolicies(const Path& path) {
  if (std::none_of(path.begin(), path.end() - 1,
                   [](const Certificate* one) { return one->restricts_policies; }))
    return true;
  STACK_OF(X509)* chain = sk_X509_new_null();
  for (const Certificate* certificate : path) sk_X509_push(chain, certificate->x509.get());
  STACK_OF(ASN1_OBJECT)* acceptable = sk_ASN1_OBJECT_new_null();
  sk_ASN1_OBJECT_push(acceptable, OBJ_nid2obj(NID_any_policy));
  X509_POLICY_TREE* tree = nullptr;
  int explicit_policy = 0;
  const bool valid = sk_X509_num(chain) == std::ssize(path) &&
                     X509_policy_check(&tree, &explicit_policy, chain, acceptable, 0) == X509_PCY_TREE_VALID;
  X509_policy_tree_free(tree);
  sk_ASN1_OBJECT_free(acceptable);
  sk_X509_free(chain);
  ERR_clear_error();
  return valid;
}

// A CA that was signed again, by another CA or by itself, is still the same. This ends loops.
bool IsSameEntity(const Certificate& a, const Certificate& b) {
  return a.subject == b.subject && a.names == b.names && a.key() != nullptr && b.key() != nullptr &&
         EVP_PKEY_eq(a.key(), b.key()) == 1;
}

// A depth-first search. Key identifiers only decide which issuer is tried first.
class PathSearch {
 public:
  PathSearch(absl::Span<const Certificate> presented, absl::Span<const Certificate> trusted,
             const ChainRules& rules)
      : intermediates_(presented.subspan(1)), trusted_(trusted), rules_(rules), path_{&presented.front()} {}

  std::optional<Refusal> Run() {
    if (Extend()) return std::nullopt;
    if (broken_rule_) return broken_rule_;
    if (tried_ > kMaxIssuersTried) hint_ = "too many possible issuers";
    return Refuse(X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY,
                  "certificate signed by unknown authority: ", hint_);
  }

 private:
  bool Extend() {
    const Certificate& last = *path_.back();
    hint_ = base::StrCat("\"", NameText(X509_get_issuer_name(last.x509.get())),
                         "\" is not among the trusted CAs");
    return TryIssuers(trusted_, true) || TryIssuers(intermediates_, false);
  }

  bool TryIssuers(absl::Span<const Certificate> pool, bool is_trusted) {
    const Certificate& last = *path_.back();
    for (const bool same_id : {true, false}) {
      for (const Certificate& candidate : pool) {
        if (candidate.subject != last.issuer || (candidate.key_id == last.issuer_key_id) != same_id) continue;
        if (++tried_ > kMaxIssuersTried) return false;
        if (!MayFollow(candidate, is_trusted)) continue;
        path_.push_back(&candidate);
        if (is_trusted ? Complete() : Extend()) return true;
        path_.pop_back();
      }
    }
    return false;
  }

  bool MayFollow(const Certificate& issuer, bool is_trusted) {
    if (std::ranges::any_of(path_, [&](const Certificate* one) { return IsSameEntity(*one, issuer); }))
      return false;
    const std::string problem =
        is_trusted || issuer.is_ca ? SignatureProblem(issuer, *path_.back()) : "it is not a CA";
    if (!problem.empty()) {
      hint_ = base::StrCat(QuotedSubject(issuer), " was tried, but ", problem);
      return false;
    }
    return Passes(is_trusted ? CheckAlone(issuer, rules_) : CheckPresented(issuer, trusted_, rules_));
  }

  // Constraints cost time by the number of names, so they are checked only once all signatures are known to be good.
  bool Complete() {
    Path below;
    for (const Certificate* certificate : path_) {
      if (!below.empty() && !Passes(CheckConstraints(*certificate, below))) return false;
      below.push_back(certificate);
    }
    if (!Passes(CheckRevocations(path_, rules_))) return false;
    return HasValidPolicies(path_) ||
           Passes(Refuse(X509_V_ERR_CERT_REJECTED, "the chain has invalid policies"));
  }

  bool Passes(std::optional<Refusal> refusal) {
    if (!refusal) return true;
    if (!broken_rule_) broken_rule_ = std::move(refusal);
    return false;
  }

  const absl::Span<const Certificate> intermediates_, trusted_;
  const ChainRules& rules_;
  Path path_;
  int tried_ = 0;
  std::optional<Refusal> broken_rule_;  // the first, by a CA whose signature is good
  std::string hint_;                    // why the latest path did not go on
};

}  // namespace

std::optional<Refusal> VerifyChain(absl::Span<const Certificate> presented,
                                   absl::Span<const Certificate> trusted, const ChainRules& rules) {
  for (const Certificate& certificate : presented) {
    if (certificate.key_problem.empty() && EVP_PKEY_get_bits(certificate.key()) > kMaxRsaBits)
      return Refuse(X509_V_ERR_CERT_REJECTED, "the RSA key is larger than ", kMaxRsaBits, " bits");
  }
  const Certificate& leaf = presented.front();
  if (!leaf.key_problem.empty()) return Refuse(X509_V_ERR_CERT_REJECTED, leaf.key_problem);
  if (std::optional<Refusal> refusal = CheckPresented(leaf, trusted, rules)) return refusal;
  if (const absl::Status named =
          rules.server && rules.checks_host ? CheckHost(leaf.names, *rules.server) : absl::OkStatus();
      !named.ok()) {
    return Refusal{
        ParseAddress(*rules.server) ? X509_V_ERR_IP_ADDRESS_MISMATCH : X509_V_ERR_HOSTNAME_MISMATCH,
        std::string(named.message())};
  }
  if (std::ranges::any_of(trusted, [&](const Certificate& one) { return one.der == leaf.der; }))
    return CheckRevocations({&leaf}, rules);
  return PathSearch(presented, trusted, rules).Run();
}

bool HasIssued(const Certificate& issuer, const Certificate& certificate) {
  return issuer.subject == certificate.issuer && SignatureProblem(issuer, certificate).empty();
}

}  // namespace kvd::net::tls_internal
