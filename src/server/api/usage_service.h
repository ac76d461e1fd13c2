// kvdpb.Usage: which clients and which keys make this member work, which keys take the most room, and the use of limits.
//
// Threads: see server/api/services.h. Ownership: borrows the gate and the meter.
#pragma once

#include <atomic>

#include "kvdpb/usage.pb.h"
#include "net/grpc_call.h"
#include "server/api/handlers.h"
#include "server/gate/gate.h"
#include "server/observability/usage/usage_meter.h"

namespace kvd::server {

class UsageService {
 public:
  UsageService(Gate& gate, UsageMeter& meter) : gate_(gate), meter_(meter) {}

  void Register(Handlers& handlers);

 private:
  class Survey;

  void Top(const net::UnaryCall& call, std::string_view, const Caller& caller);
  void Limits(const net::UnaryCall& call, std::string_view, const Caller& caller);
  void Space(const net::UnaryCall& call, const kvdpb::SpaceRequest& request);

  Gate& gate_;
  UsageMeter& meter_;
  std::atomic<int> surveys_{0};  // calls of Space that run
};

}  // namespace kvd::server
