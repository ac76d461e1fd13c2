#include "server/api/services.h"

#include <utility>

#include "net/method_table.h"
#include "server/api/auth_service.h"
#include "server/api/call_wait.h"
#include "server/api/cluster_service.h"
#include "server/api/election_service.h"
#include "server/api/health_service.h"
#include "server/api/kv_service.h"
#include "server/api/lasting_streams.h"
#include "server/api/leader_guard.h"
#include "server/api/lease_service.h"
#include "server/api/lock_service.h"
#include "server/api/maintenance_service.h"
#include "server/api/usage_service.h"
#include "server/api/watch_service.h"
#include "server/observability/usage/usage_meter.h"

namespace kvd::server {

struct Services::All {
  Gate& gate;
  std::shared_ptr<LeaderGuard> leader_guard;
  std::unique_ptr<UsageMeter> meter;
  std::shared_ptr<LastingStreams> lasting;
  KvService kv;
  WatchService watch;
  LeaseService lease;
  ClusterService cluster;
  MaintenanceService maintenance;
  AuthService auth;
  LockService lock;
  ElectionService election;
  HealthService health;
  UsageService usage;
  net::MethodTable methods = {};  // without the waits of call_wait.h
};

Services::Services(Gate& gate, const ServiceExecutors& executors, const ServiceOptions& options) {
  auto guard = std::make_shared<LeaderGuard>(gate, executors.background);
  auto meter = std::make_unique<UsageMeter>(gate, executors.background.clock());
  UsageMeter& calls = *meter;
  auto lasting = std::make_shared<LastingStreams>();
  gate.ObservePhase([lasting](Gate::Phase phase) {
    if (phase == Gate::Phase::kOutOfService) lasting->End(/*for_good=*/false);
  });
  LastingStreams& streams = *lasting;
  all_.reset(new All{
      gate, guard, std::move(meter), std::move(lasting),
      KvService(gate, executors.lists, static_cast<int64_t>(options.settings.max_txn_ops),
                options.settings.max_request_bytes),
      WatchService(gate, *guard, calls), LeaseService(gate, *guard, streams), ClusterService(gate),
      MaintenanceService(gate, executors.lists.first()),
      AuthService(gate, executors.passwords, static_cast<int>(options.settings.bcrypt_cost), options.random),
      LockService(gate), ElectionService(gate), HealthService(gate, streams), UsageService(gate, calls)});
}

Services::~Services() = default;

void Services::Register(net::MethodTable& methods) {
  Handlers handlers(all_->gate, all_->methods);
  all_->kv.Register(handlers);
  all_->watch.Register(handlers);
  all_->lease.Register(handlers);
  all_->cluster.Register(handlers);
  all_->maintenance.Register(handlers);
  all_->auth.Register(handlers);
  all_->lock.Register(handlers);
  all_->election.Register(handlers);
  all_->health.Register(handlers);
  all_->usage.Register(handlers);
  AddWithWait(all_->gate, all_->methods, methods);
  methods.ReportCalls([&meter = *all_->meter](const net::FinishedCall& call) { meter.Add(call); });
  all_->leader_guard->Start();
}

void Services::RecordWatchesIn(AuditLog& log) {
  all_->watch.RecordIn(log);
}

void Services::EndLastingStreams() {
  all_->lasting->End(/*for_good=*/false);
}

void Services::Shutdown() {
  all_->leader_guard->Stop();
  all_->lasting->End(/*for_good=*/true);
}

}  // namespace kvd::server
