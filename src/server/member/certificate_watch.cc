#include "server/member/certificate_watch.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <set>

#include "absl/time/time.h"
#include "base/log.h"
#include "base/strings.h"
#include "server/bootstrap/member_tls.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kCertificateCheckInterval = std::chrono::seconds(5);
constexpr base::Nanos kCertificateLogInterval = std::chrono::hours(24);
constexpr int64_t kExpiryNoticeSeconds = int64_t{30} * 24 * 3600;

int64_t WallSeconds(const base::Clock& clock) {
  return std::chrono::duration_cast<std::chrono::seconds>(clock.Wall()).count();
}

std::string UtcText(int64_t seconds) {
  return absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", absl::FromUnixSeconds(seconds), absl::UTCTimeZone());
}

// Empty if there is nothing to say.
std::string_view ValidityWarning(const net::CertificateInUse& certificate, int64_t now) {
  if (now > certificate.not_after) return "a certificate has expired";
  if (now < certificate.not_before) return "a certificate is not valid yet";
  return certificate.not_after - now <= kExpiryNoticeSeconds ? "a certificate expires within 30 days" : "";
}

}  // namespace

CertificateWatch::CertificateWatch(const Config& config, const Credentials& credentials,
                                   base::Executor& executor)
    : config_(config), executor_(executor) {
  for (const Port& port : {Port{"client", credentials.client_tls}, Port{"peer", credentials.peer_tls}}) {
    if (port.tls != nullptr && !port.tls->Certificates().empty()) ports_.push_back(port);
  }
}

void CertificateWatch::Start() {
  if (!ports_.empty()) Check();
}

void CertificateWatch::Check() {
  const base::Nanos now = executor_.clock().Monotonic();
  std::erase_if(logged_at_,
                [now](const auto& entry) { return now - entry.second >= kCertificateLogInterval; });
  for (const Port& port : ports_) {
    RenewIfDue(port);
    for (const net::CertificateInUse& certificate : port.tls->Certificates()) WarnIfDue(port, certificate);
  }
  executor_.PostAfter(kCertificateCheckInterval, [this] { Check(); });
}

void CertificateWatch::RenewIfDue(const Port& port) {
  if (!MakesOwnCertificate(config_, port.name)) return;
  const net::CertificateInUse own = port.tls->Certificates().front();
  // A certificate of a CA is not the member's to replace, even if someone has put it in this place.
  if (!own.self_issued || own.not_after - WallSeconds(executor_.clock()) > kExpiryNoticeSeconds) return;
  const absl::Status renewed = RenewOwnCertificate(config_, port.name);
  if (renewed.ok()) {
    KVD_LOG(kInfo, "renewed the self-signed certificate", {"file", own.file},
            {"old-not-after", UtcText(own.not_after)});
  } else if (MayLog(own.file)) {
    KVD_LOG(kWarn, "cannot renew the self-signed certificate", {"file", own.file}, {"error", renewed});
  }
}

void CertificateWatch::WarnIfDue(const Port& port, const net::CertificateInUse& certificate) {
  const std::string_view warning = ValidityWarning(certificate, WallSeconds(executor_.clock()));
  if (warning.empty()) return;
  if (!MayLog(base::StrCat(warning, certificate.file, certificate.subject, certificate.not_after))) return;
  KVD_LOG(kWarn, warning, {"port", port.name}, {"file", certificate.file}, {"subject", certificate.subject},
          {"serial", certificate.serial}, {"not-before", UtcText(certificate.not_before)},
          {"not-after", UtcText(certificate.not_after)});
}

bool CertificateWatch::MayLog(const std::string& topic) {
  return logged_at_.emplace(topic, executor_.clock().Monotonic()).second;
}

void CertificateWatch::Collect(base::MetricSink& sink) const {
  // Two CAs of a rotation can have the same name and serial number.
  std::map<base::MetricSink::Labels, int64_t> earliest;
  for (const Port& port : ports_) {
    for (const net::CertificateInUse& certificate : port.tls->Certificates()) {
      const base::MetricSink::Labels labels = {{"port", std::string(port.name)},
                                               {"use", certificate.trusted ? "trusted" : "own"},
                                               {"file", certificate.file},
                                               {"subject", certificate.subject},
                                               {"serial", certificate.serial}};
      int64_t& expiry = earliest.emplace(labels, certificate.not_after).first->second;
      expiry = std::min(expiry, certificate.not_after);
    }
  }
  for (const auto& [labels, expiry] : earliest) {
    sink.Gauge("kvd_tls_certificate_expiry_timestamp_seconds",
               "When a certificate that the member presents or trusts expires, in seconds since 1970.",
               static_cast<double>(expiry), labels);
  }
}

void CertificateWatch::List(const Problems::Add& add) const {
  std::set<std::string> files;  // both ports may use the same one
  for (const Port& port : ports_) {
    for (const net::CertificateInUse& certificate : port.tls->Certificates()) {
      if (ValidityWarning(certificate, WallSeconds(executor_.clock())).empty() ||
          !files.insert(certificate.file).second)
        continue;
      add("certificateValidity",
          base::StrCat("has a certificate in ", certificate.file, " that is valid from ",
                       UtcText(certificate.not_before), " and expires at ", UtcText(certificate.not_after)),
          "Replace the file. The member reads it without a restart.");
    }
  }
}

}  // namespace kvd::server
