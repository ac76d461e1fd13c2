// etcdserverpb.Cluster.
//
// Threads: see server/api/services.h. Ownership: borrows the gate.
#pragma once

#include "etcdserverpb/rpc.pb.h"
#include "net/grpc_call.h"
#include "server/api/handlers.h"
#include "server/gate/gate.h"

namespace kvd::server {

class ClusterService {
 public:
  explicit ClusterService(Gate& gate) : gate_(gate) {}

  void Register(Handlers& handlers);

 private:
  void Add(const net::UnaryCall& call, const etcdserverpb::MemberAddRequest& request, const Caller& caller);
  void Remove(const net::UnaryCall& call, const etcdserverpb::MemberRemoveRequest& request,
              const Caller& caller);
  void Update(const net::UnaryCall& call, const etcdserverpb::MemberUpdateRequest& request,
              const Caller& caller);
  void Promote(const net::UnaryCall& call, const etcdserverpb::MemberPromoteRequest& request,
               const Caller& caller);
  void List(const net::UnaryCall& call, const etcdserverpb::MemberListRequest& request, const Caller& caller);

  Gate& gate_;
};

}  // namespace kvd::server
