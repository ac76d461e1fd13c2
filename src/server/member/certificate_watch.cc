#include "server/member/certificate_watch.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <set>

#include "absl/strings/strip.h"
#include "absl/time/time.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/user_file.h"
#include "net/tls/tls_checks.h"
#include "server/bootstrap/member_tls.h"
#include "server/config/cluster_file.h"
#include "server/start/certificate_faults.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kCertificateCheckInterval = std::chrono::seconds(5);
constexpr base::Nanos kConnectionRoundPause = std::chrono::seconds(1);
constexpr base::Nanos kConnectionStepPause = std::chrono::milliseconds(4);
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
    if (port.tls != nullptr && (!port.tls->Certificates().empty() || !port.tls->options().crl_file.empty()))
      ports_.push_back(port);
  }
}

void CertificateWatch::Start() {
  if (!ports_.empty()) Check();
  for (const Port& port : ports_) CheckConnections(port);
}

void CertificateWatch::CheckConnections(const Port& port) {
  const bool goes_on = net::CheckOpenConnections(*port.tls);
  // The probes of the peers follow each change that this finds.
  if (!goes_on) net::FilesLoad(*port.tls);
  executor_.PostAfter(goes_on ? kConnectionStepPause : kConnectionRoundPause,
                      [this, &port] { CheckConnections(port); });
}

void CertificateWatch::CheckClusterFile() {
  const std::string path(absl::StripPrefix(config_.cluster_file, "-"));
  // A pipe, and the file of a program with the library, may be made anew for each start.
  if (!config_.HasClusterFile() || config_.library.is_embedded || base::IsStream(path)) return;
  // The unit of the package gives a copied file to the member's user only at the next start.
  const bool is_foreign = access(path.c_str(), R_OK) != 0 && errno == EACCES;
  const absl::Status read = is_foreign ? absl::OkStatus() : ClusterFile::Read(path).status();
  const base::MutexLock lock(mutex_);
  cluster_file_ = read;
}

absl::Status CertificateWatch::NewFaultOfPeerCertificate() const {
  const auto port = std::ranges::find(ports_, "peer", &Port::name);
  if (port == ports_.end()) return absl::OkStatus();
  const PeerCertificateFaults faults = CheckPeerCertificate(config_, *port->tls);
  if (faults.as_server.ok()) has_passed_as_server_ = true;
  if (faults.as_client.ok()) has_passed_as_client_ = true;
  if (has_passed_as_server_ && !faults.as_server.ok()) return faults.as_server;
  return has_passed_as_client_ ? faults.as_client : absl::OkStatus();
}

void CertificateWatch::ListUnusable(const Problems::Add& add) const {
  const auto report = [&add](const absl::Status& fault) {
    if (fault.ok()) return;
    add("certificateUnusable", base::StrCat("could not return from a restart: ", fault.message()),
        "Correct the file before this member restarts. `kvd --check-config` checks it.");
  };
  for (const Port& port : ports_) {
    // A start does not need each file: it makes missing ones of --auto-tls again.
    if (!net::FilesLoad(*port.tls)) report((port.name == "peer" ? PeerTls : ClientTls)(config_).status());
  }
  report(NewFaultOfPeerCertificate());
  const base::MutexLock lock(mutex_);
  report(cluster_file_);
}

void CertificateWatch::Check() {
  const base::Nanos now = executor_.clock().Monotonic();
  std::erase_if(logged_at_,
                [now](const auto& entry) { return now - entry.second >= kCertificateLogInterval; });
  for (const Port& port : ports_) {
    RenewIfDue(port);
    for (const net::CertificateInUse& certificate : port.tls->Certificates()) WarnIfDue(port, certificate);
  }
  CheckClusterFile();
  if (const absl::Status fault = NewFaultOfPeerCertificate();
      !fault.ok() && MayLog(base::StrCat("peer", fault.code())))
    KVD_LOG(kWarn, "other members will refuse new connections with the peer certificate", {"error", fault});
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
  ListUnusable(add);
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
