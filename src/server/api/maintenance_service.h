// etcdserverpb.Maintenance and kvdpb.Care.
//
// Threads: see server/api/services.h. Ownership: borrows what the constructor takes.
#pragma once

#include <memory>

#include "base/executor.h"
#include "etcdserverpb/rpc.pb.h"
#include "net/grpc_call.h"
#include "server/api/handlers.h"
#include "server/gate/gate.h"

namespace kvd::server {

class MaintenanceService {
 public:
  // `lists` reads the store for backups.
  MaintenanceService(Gate& gate, base::Executor& lists) : gate_(gate), lists_(lists) {}

  void Register(Handlers& handlers);

 private:
  void Alarm(const net::UnaryCall& call, const etcdserverpb::AlarmRequest& request, const Caller& caller);
  void Status(const net::UnaryCall& call, std::string_view, const Caller& caller);
  void HashKv(const net::UnaryCall& call, const etcdserverpb::HashKVRequest& request, const Caller& caller);
  void Hash(const net::UnaryCall& call, std::string_view, const Caller& caller);
  void Defragment(const net::UnaryCall& call, std::string_view, const Caller& caller);
  void MoveLeader(const net::UnaryCall& call, const etcdserverpb::MoveLeaderRequest& request,
                  const Caller& caller);
  std::shared_ptr<net::StreamHandler> Snapshot(const std::shared_ptr<net::StreamCall>& call,
                                               const Caller& caller);

  Gate& gate_;
  base::Executor& lists_;
};

}  // namespace kvd::server
