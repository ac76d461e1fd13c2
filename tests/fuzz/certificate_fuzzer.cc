// Reads certificates in DER, one after the other, and verifies them as a chain whose last one is trusted. The bytes after
// them are the name of a host. A chain that passes must have a signature of the trusted key.

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "fuzz_input.h"
#include "net/tls/chain.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using kvd::fuzz::Must;
  namespace tls = kvd::net::tls_internal;
  const uint8_t* const end = data + size;
  std::vector<tls::Certificate> all;
  while (data != end) {
    tls::X509Ptr x509(d2i_X509(nullptr, &data, end - data));
    if (x509 == nullptr) break;
    absl::StatusOr<tls::Certificate> certificate = tls::ParseCertificate(std::move(x509));
    if (certificate.ok()) all.push_back(*std::move(certificate));
  }
  ERR_clear_error();
  const std::string host(data, end);
  // A mutation breaks the signature, so the search for a chain seldom gets to the names.
  for (const tls::Certificate& certificate : all) {
    Must(!tls::CheckHost(certificate.names, host).ok() || !certificate.names.empty());
    tls::CommonName(certificate.x509.get());
    tls::SerialHex(certificate.x509.get());
    if (certificate.name_constraints)
      tls::CheckNameConstraints(*certificate.name_constraints, all.front().names).IgnoreError();
  }
  if (all.size() < 2) return 0;
  const absl::Span<const tls::Certificate> presented(all.data(), all.size() - 1);
  const tls::Certificate& ca = all.back();
  const int64_t now = all.front().not_before;
  for (const tls::ChainRules& rules :
       {tls::ChainRules{.now = now}, tls::ChainRules{.server = host, .now = now}}) {
    if (tls::VerifyChain(presented, {&ca, 1}, rules)) continue;
    Must(all.front().der == ca.der || std::ranges::any_of(presented, [&ca](const tls::Certificate& one) {
           return X509_verify(one.x509.get(), ca.key()) == 1;
         }));
    Must(tls::VerifyChain(presented, {}, rules).has_value());
  }
  return 0;
}
