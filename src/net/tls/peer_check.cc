#include "net/tls/peer_check.h"

#include <openssl/x509v3.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "base/strings.h"
#include "net/tls/tls_internal.h"

namespace kvd::net::tls_internal {
namespace {

bool HasSignedList(const Certificate& ca, X509_CRL* list) {
  const bool verified = ca.key() != nullptr && X509_CRL_verify(list, ca.key()) == 1;
  ERR_clear_error();
  return verified;
}

bool NamesAnotherKey(X509_CRL* list, const Certificate& ca) {
  const Owned<AUTHORITY_KEYID, AUTHORITY_KEYID_free> signer(static_cast<AUTHORITY_KEYID*>(
      X509_CRL_get_ext_d2i(list, NID_authority_key_identifier, nullptr, nullptr)));
  const ASN1_OCTET_STRING* const own = X509_get0_subject_key_id(ca.x509.get());
  return signer != nullptr && signer->keyid != nullptr && own != nullptr &&
         ASN1_OCTET_STRING_cmp(signer->keyid, own) != 0;
}

// The signature comes first, because a list need not have its CA's exact name: cfssl reorders the parts of the name, and
// drops some. After a rotation two CAs can have one name. A wrong signature alone is no proof that the list is the other
// one's, and must not admit a revoked certificate.
bool IsListOf(X509_CRL* list, const Certificate& issuer, const Bundle& trusted) {
  if (HasSignedList(issuer, list)) return true;
  return X509_NAME_cmp(X509_CRL_get_issuer(list), X509_get_subject_name(issuer.x509.get())) == 0 &&
         !NamesAnotherKey(list, issuer) &&
         std::ranges::none_of(trusted.certificates, [&](const Certificate& ca) {
           return ca.subject == issuer.subject && HasSignedList(ca, list);
         });
}

// As ChainRules::is_revoked.
bool IsRevoked(const Trust& trust, const Certificate& certificate, const Certificate* issuer) {
  // A root may have given its own serial number to another certificate.
  if (trust.revoked == nullptr || (issuer == nullptr && certificate.is_ca && certificate.self_issued()))
    return false;
  const std::vector<Certificate>& cas = trust.trusted->certificates;
  return std::ranges::any_of(*trust.revoked, [&](const CrlPtr& list) {
    if (X509_CRL_get0_by_serial(list.get(), nullptr, X509_get0_serialNumber(certificate.x509.get())) != 1)
      return false;
    if (issuer != nullptr) return IsListOf(list.get(), *issuer, *trust.trusted);
    const auto found =
        std::ranges::find_if(cas, [&](const Certificate& ca) { return HasIssued(ca, certificate); });
    if (found != cas.end()) return IsListOf(list.get(), *found, *trust.trusted);
    return X509_NAME_cmp(X509_CRL_get_issuer(list.get()), X509_get_issuer_name(certificate.x509.get())) == 0;
  });
}

std::optional<Refusal> CheckAllowedNames(const TlsOptions& options, const Certificate& leaf) {
  const std::string name = CommonName(leaf.x509.get());
  if (!options.allowed_cns.empty() && std::ranges::count(options.allowed_cns, name) == 0)
    return Refusal{.text = base::StrCat("CommonName authentication failed (\"", name, "\")"),
                   .is_of_allowed_names = true};
  const auto covered = [&leaf](const std::string& host) { return CheckHost(leaf.names, host).ok(); };
  if (!options.allowed_hostnames.empty() && std::ranges::none_of(options.allowed_hostnames, covered))
    return Refusal{.text = "client certificate authentication failed", .is_of_allowed_names = true};
  return std::nullopt;
}

std::optional<std::string> ExpectedName(const TlsOptions& options, const Certificate& leaf,
                                        const std::optional<std::string>& host) {
  if (!host || options.server_name.empty()) return host;
  return options.accepts_url_host && CheckHost(leaf.names, *host).ok() ? *host : options.server_name;
}

// People search for the words of both OpenSSL and Go.
Refusal NotVerified(const Refusal& cause) {
  if (cause.code == X509_V_ERR_CERT_REVOKED) return cause;
  return {cause.code, base::StrCat("tls: failed to verify certificate: ",
                                   X509_verify_cert_error_string(cause.code), " (", cause.text, ")")};
}

absl::StatusOr<std::vector<Certificate>> ParsePresented(absl::Span<const X509Ptr> presented) {
  if (presented.empty()) return absl::UnauthenticatedError("there is none");
  std::vector<Certificate> chain;
  for (const X509Ptr& x509 : presented) {
    absl::StatusOr<Certificate> certificate = ParseCertificate(Share(x509.get()));
    if (!certificate.ok()) return certificate.status();
    chain.push_back(*std::move(certificate));
  }
  return chain;
}

std::optional<Refusal> CheckTrust(const Trust& trust, const std::vector<Certificate>& chain,
                                  ChainRules rules) {
  rules.is_revoked = std::bind_front(IsRevoked, std::cref(trust));
  const std::optional<Refusal> refusal = VerifyChain(chain, trust.trusted->certificates, rules);
  return refusal ? NotVerified(*refusal) : refusal;
}

}  // namespace

std::optional<Refusal> CheckPeer(const TlsOptions& options, const Trust& trust,
                                 absl::Span<const X509Ptr> presented,
                                 const std::optional<std::string>& host) {
  const absl::StatusOr<std::vector<Certificate>> chain = ParsePresented(presented);
  if (!chain.ok()) return NotVerified({.text = std::string(chain.status().message())});
  const std::optional<Refusal> refusal =
      CheckTrust(trust, *chain, {.server = ExpectedName(options, chain->front(), host), .now = NowSeconds()});
  return refusal ? refusal : CheckAllowedNames(options, chain->front());
}

std::optional<Refusal> CheckAgain(const Trust& trust, absl::Span<const X509Ptr> presented, bool is_server) {
  const absl::StatusOr<std::vector<Certificate>> chain = ParsePresented(presented);
  if (!chain.ok()) return NotVerified({.text = std::string(chain.status().message())});
  return CheckTrust(trust, *chain,
                    {.server = is_server ? std::optional<std::string>("") : std::nullopt,
                     .checks_host = false,
                     .now = std::nullopt});
}

}  // namespace kvd::net::tls_internal
