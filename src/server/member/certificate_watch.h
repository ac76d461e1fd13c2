// Watches a member's certificates and CAs:
//
//   - It warns once a day from 30 days before one expires, exports the times as a metric, and renews the certificates
//     of --auto-tls and --peer-auto-tls instead of warning.
//   - It reports files with which the member could not return from a restart (certificate_faults.h).
//   - It ends the connections whose certificate is revoked, or whose CA is no longer trusted.
//
// Threads: Start runs the first check on the calling thread, later ones run on the executor. Collect and List: any thread.
// Ownership: borrows the settings and the executor, which has stopped before the watch is destroyed.
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/executor.h"
#include "base/metrics.h"
#include "base/mutex.h"
#include "net/tls/tls_context.h"
#include "server/config/config.h"
#include "server/node/problems.h"
#include "server/start/credentials.h"

namespace kvd::server {

class CertificateWatch {
 public:
  // A renewal syncs a file on the executor.
  CertificateWatch(const Config& config, const Credentials& credentials, base::Executor& executor);

  // To be called before the member listens, so that it never presents its own expired certificate.
  void Start();
  void Collect(base::MetricSink& sink) const;
  void List(const Problems::Add& add) const;

 private:
  struct Port {
    std::string_view name;  // "client" or "peer"
    std::shared_ptr<const net::TlsContext> tls;
  };

  void Check();
  void CheckConnections(const Port& port);
  void CheckClusterFile();
  // Why the peer certificate no longer passes a check that it, or an earlier one, has passed.
  absl::Status NewFaultOfPeerCertificate() const;
  void ListUnusable(const Problems::Add& add) const;
  void RenewIfDue(const Port& port);
  void WarnIfDue(const Port& port, const net::CertificateInUse& certificate);
  // False if it was true for the same topic within a day.
  bool MayLog(const std::string& topic);

  const Config& config_;
  base::Executor& executor_;
  std::vector<Port> ports_;
  // Only then do this member's settings show what the others accept.
  mutable std::atomic<bool> has_passed_as_server_{false}, has_passed_as_client_{false};
  mutable base::Mutex mutex_;
  absl::Status cluster_file_ ABSL_GUARDED_BY(mutex_);  // whether it could be read at the last check
  std::map<std::string, base::Nanos> logged_at_;       // by topic; monotonic
};

}  // namespace kvd::server
