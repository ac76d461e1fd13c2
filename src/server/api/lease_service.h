// etcdserverpb.Lease.
//
// Threads: see server/api/services.h. Ownership: borrows what the constructor takes.
#pragma once

#include <memory>

#include "net/grpc_call.h"
#include "server/gate/gate.h"

namespace kvd::net {
class MethodTable;
}

namespace kvd::server {

class LastingStreams;
class LeaderGuard;

class LeaseService {
 public:
  LeaseService(Gate& gate, LeaderGuard& leader_guard, LastingStreams& lasting)
      : gate_(gate), leader_guard_(leader_guard), lasting_(lasting) {}

  void Register(net::MethodTable& methods);

 private:
  void Grant(const net::UnaryCall& call);
  void Revoke(const net::UnaryCall& call);
  void TimeToLive(const net::UnaryCall& call);
  void List(const net::UnaryCall& call);
  std::shared_ptr<net::StreamHandler> KeepAlive(const std::shared_ptr<net::StreamCall>& call);

  Gate& gate_;
  LeaderGuard& leader_guard_;
  LastingStreams& lasting_;
};

}  // namespace kvd::server
