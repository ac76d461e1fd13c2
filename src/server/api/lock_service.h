// v3lockpb.Lock (ETCD: server/etcdserver/api/v3lock). The oldest key under the name of a lock owns it. Every
// other key waits until all older ones are deleted.
//
// Threads: see server/api/services.h. Ownership: borrows the gate.
#pragma once

#include "server/api/handlers.h"
#include "server/gate/gate.h"

namespace kvd::server {

class LockService {
 public:
  explicit LockService(Gate& gate) : gate_(gate) {}

  void Register(Handlers& handlers);

 private:
  Gate& gate_;
};

}  // namespace kvd::server
