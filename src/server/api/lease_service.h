// etcdserverpb.Lease.
//
// Threads: see server/api/services.h. Ownership: borrows what the constructor takes.
#pragma once

#include <memory>

#include "etcdserverpb/rpc.pb.h"
#include "net/grpc_call.h"
#include "server/api/handlers.h"
#include "server/gate/gate.h"

namespace kvd::server {

class LastingStreams;
class LeaderGuard;

class LeaseService {
 public:
  LeaseService(Gate& gate, LeaderGuard& leader_guard, LastingStreams& lasting)
      : gate_(gate), leader_guard_(leader_guard), lasting_(lasting) {}

  void Register(Handlers& handlers);

 private:
  void Grant(const net::UnaryCall& call, const etcdserverpb::LeaseGrantRequest& request,
             const Caller& caller);
  void Revoke(const net::UnaryCall& call, const etcdserverpb::LeaseRevokeRequest& request,
              const Caller& caller);
  void TimeToLive(const net::UnaryCall& call, const etcdserverpb::LeaseTimeToLiveRequest& request,
                  const Caller& caller);
  void AskTimeToLive(const net::UnaryCall& call, int64_t id, bool keys, const Caller& caller);
  void List(const net::UnaryCall& call, std::string_view);
  void ReplyList(const net::UnaryCall& call);
  std::shared_ptr<net::StreamHandler> KeepAlive(const std::shared_ptr<net::StreamCall>& call);

  Gate& gate_;
  LeaderGuard& leader_guard_;
  LastingStreams& lasting_;
};

}  // namespace kvd::server
