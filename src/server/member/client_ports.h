// What a member serves to clients: the gRPC services, the same as JSON, the HTTP endpoints and the metrics page,
// on the URLs of its settings.
//
// Thread-safety: one thread at a time; LogReady on any thread. Ownership: borrows
// everything that it is given. The node and the executors are stopped between PrepareStop and the destructor.
#pragma once

#include <atomic>
#include <memory>

#include "absl/base/thread_annotations.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "base/mutex.h"
#include "net/front_door.h"
#include "net/tls/tls_context.h"
#include "server/api/out_of_service.h"
#include "server/api/services.h"
#include "server/config/config.h"
#include "server/gate/gate.h"
#include "server/http/discovery_service.h"
#include "server/http/gateway/gateway.h"
#include "server/http/http_endpoints.h"
#include "server/http/v2/v2_members.h"
#include "server/http/v2/v2_stats.h"
#include "server/member/descriptors.h"
#include "server/member/member_threads.h"
#include "server/observability/audit/audit_log.h"
#include "server/observability/audit/slow_requests.h"
#include "server/observability/metrics/recent_load.h"
#include "server/observability/tracing/tracer.h"

namespace kvd::base {
class MemoryBudget;
class MetricRegistry;
}  // namespace kvd::base

namespace kvd::server {

class PeerLink;

class ClientPorts {
 public:
  ClientPorts(const Config& config, const DescriptorShares& descriptors, base::MemoryBudget& memory,
              Gate& gate, PeerLink& peers, base::MetricRegistry& metrics, MemberThreads& threads);

  // Binds all URLs. To be called before the node starts. `tls`: for secure URLs. Errors: those of
  // net::FrontDoor::Listen, with the URL.
  absl::Status Listen(std::shared_ptr<const net::TlsContext> tls);
  // Serves --listen-metrics-urls. The other URLs open with the first change of the gate's phase.
  void ServeMetrics() { metrics_door_.Start(); }
  // Starts the audit log, which writes its file on `writer`. To be called before the node starts, and only if
  // --audit-log is set. Errors: kInvalidArgument if the file cannot be opened.
  absl::Status OpenAuditLog(base::Executor& writer);
  // Sends traces to the collector on `exporter`. To be called before the node starts, and only with
  // --enable-distributed-tracing.
  void SendTraces(base::Executor& exporter, base::MetricRegistry& metrics);
  // Logs that the member serves clients.
  void LogReady() const;

  // Whether the client URLs have been served since the start. Any thread.
  bool has_opened() const { return opened_; }
  // Accepts no more connections, asks the clients to leave, and ends all lasting streams except watches.
  void TurnAway();
  // After TurnAway: serves the client URLs again. Errors: those of Listen.
  absl::Status Reopen();
  // As TurnAway, for good. To be called before the node stops.
  void PrepareStop();
  // After either: waits until the running calls have ended, for `limit` at most. After half a second, it waits only
  // while `goes_on` returns true. False if calls are left.
  bool AwaitCalls(base::Nanos limit, absl::FunctionRef<bool()> goes_on);
  size_t connections() const { return door_.connections(); }
  const net::MethodTable& methods() const { return methods_; }
  // Closes all ports and connections; calls under way have half a second to end. Then sends the remaining
  // traces, for two seconds at most.
  void Close();

 private:
  void OnPhase(Gate::Phase phase);
  absl::Status ListenForClients();

  const Config& config_;
  Gate& gate_;
  std::shared_ptr<const net::TlsContext> tls_;
  std::atomic<bool> opened_{false};      // by OnPhase
  std::unique_ptr<AuditLog> audit_log_;  // null: --audit-log is not set
  std::unique_ptr<Tracer> tracer_;       // null: --enable-distributed-tracing is not set
  SlowRequests slow_requests_;
  Services services_;
  HttpEndpoints http_;
  std::unique_ptr<Gateway> gateway_;               // null: --enable-grpc-gateway=false
  std::unique_ptr<DiscoveryEndpoints> discovery_;  // null: --enable-discovery-service is not set
  net::FrontDoor door_;
  const net::MethodTable& methods_{door_.methods()};
  net::FrontDoor metrics_door_;
  V2Members v2_members_;
  V2Stats v2_stats_;
  std::unique_ptr<RecentLoad> recent_load_;  // null: --enable-grpc-gateway=false
};

}  // namespace kvd::server
