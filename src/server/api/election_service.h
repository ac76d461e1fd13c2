// v3electionpb.Election (ETCD: server/etcdserver/api/v3election). The oldest key under the name of an
// election belongs to the leader, and its value is what the leader proclaims.
//
// Threads: see server/api/services.h. Ownership: borrows the gate.
#pragma once

#include <string_view>

#include "net/grpc_call.h"
#include "server/api/handlers.h"
#include "server/gate/gate.h"

namespace kvd::server {

class ElectionService {
 public:
  explicit ElectionService(Gate& gate) : gate_(gate) {}

  void Register(Handlers& handlers);

 private:
  // Adds the method. `run` gets a LeaderCall and the request, which names a leader.
  template <typename Request, typename Run>
  void AddLeaderCall(Handlers& handlers, std::string_view name, Run run);

  Gate& gate_;
};

}  // namespace kvd::server
