// grpc.health.v1.Health: SERVING once the member is ready. A member without a quorum says NOT_SERVING until then.
//
// A health check of the service "kvd" tells members of kvd from those of etcd, which do not know it. kvctl
// needs this. The check needs no user, and learners answer it too.
//
// Threads: see server/api/services.h. Ownership: borrows what the constructor takes.
#pragma once

#include <string_view>

#include "server/api/handlers.h"

namespace kvd::server {

class Gate;
class LastingStreams;

inline constexpr std::string_view kKvdHealthService = "kvd";

class HealthService {
 public:
  HealthService(Gate& gate, LastingStreams& lasting) : gate_(gate), lasting_(lasting) {}

  void Register(Handlers& handlers);

 private:
  Gate& gate_;
  LastingStreams& lasting_;
};

}  // namespace kvd::server
