// The HTTP endpoints /health, /livez, /readyz, /version and /debug/vars (ETCD: server/etcdserver/api/etcdhttp).
//
// Threads: handlers run on the connection's I/O thread and do not block.
// Ownership: borrows the gate and the registry. The front doors are shut down before this is destroyed.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "net/http_call.h"
#include "net/log_limit.h"
#include "server/gate/gate.h"
#include "server/http/health_metrics.h"

namespace kvd::net {
class FrontDoor;
}

namespace kvd::server {

class HttpEndpoints {
 public:
  HttpEndpoints(Gate& gate, base::MetricRegistry& metrics) : gate_(gate), metrics_(metrics) {}

  // All endpoints, for client URLs. Before the front door starts.
  void Register(net::FrontDoor& door);
  // All but /version, for --listen-metrics-urls.
  void RegisterHealth(net::FrontDoor& door);
  // /debug/vars. Unlike etcd's, it does not show the command line, which can contain passwords.
  void RegisterVariables(net::FrontDoor& door, uint64_t descriptor_limit);

 private:
  // Gets the result of a check of /livez or /readyz: what is wrong, or "".
  using Verdict = absl::AnyInvocable<void(std::string failure)>;
  struct Check {
    std::string name;
    void (HttpEndpoints::*run)(Verdict);
    void (HttpEndpoints::*alone)(Verdict) = nullptr;  // at the path of this check, if that differs
  };
  struct Read;
  struct Round;

  void Health(std::shared_ptr<net::HttpCall> call);
  void RegisterChecks(net::FrontDoor& door, const std::string& path, std::vector<Check> checks);
  // `type`: "livez" or "readyz".
  void RunChecks(const std::shared_ptr<net::HttpCall>& call, const std::string& type,
                 const std::vector<Check>& checks);
  void ReplyHealth(net::HttpCall& call, std::string_view reason);

  void CheckCorruption(Verdict done);
  void CheckSerializable(Verdict done);
  void CheckLinearizable(Verdict done);
  void CheckWholeRead(Verdict done);
  // `may_be_late`: while the read waits for the disk of a member in service, the confirmation of the leader is enough.
  void StartRead(bool may_be_late, Verdict done);
  void CheckLateRead(const std::shared_ptr<Read>& read);
  void CheckNonLearner(Verdict done);
  void CheckLogSync(Verdict done);
  void CheckRenewal(Verdict done);

  Gate& gate_;
  HealthMetrics metrics_;
  net::LogLimit exclude_log_;  // for checks that cannot be excluded
};

}  // namespace kvd::server
