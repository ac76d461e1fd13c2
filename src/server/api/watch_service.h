// etcdserverpb.Watch: connects gRPC streams with watch streams (server/watch/watch_hub.h).
//
// A client that sends requests without reading the responses is not read any further until it has taken them.
// So the memory that it can fill is bounded.
//
// Threads: see server/api/services.h. Ownership: borrows what the constructor takes.
#pragma once

#include <memory>

#include "net/grpc_call.h"
#include "server/api/handlers.h"
#include "server/gate/gate.h"

namespace kvd::server {

class AuditLog;
class LeaderGuard;
class UsageMeter;

class WatchService {
 public:
  // `meter` learns how much is sent.
  WatchService(Gate& gate, LeaderGuard& leader_guard, UsageMeter& meter)
      : gate_(gate), leader_guard_(leader_guard), meter_(meter) {}

  void Register(Handlers& handlers);
  // Records each watch that a client creates. Before the front door starts; `log` outlives it.
  void RecordIn(AuditLog& log) { audit_log_ = &log; }

 private:
  std::shared_ptr<net::StreamHandler> Watch(const std::shared_ptr<net::StreamCall>& call);

  Gate& gate_;
  LeaderGuard& leader_guard_;
  UsageMeter& meter_;
  AuditLog* audit_log_ = nullptr;
};

}  // namespace kvd::server
