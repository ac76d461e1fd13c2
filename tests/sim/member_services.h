// The gRPC services of a simulated member. Calls come without sockets (support/fake_call.h):
//
//   MemberServices& services = cluster.services(0);
//   auto call = support::FakeUnaryCall::New("/etcdserverpb.KV/Put", request, services.io());
//   services.Start(call);
//
// Thread-compatible. Borrows the node, its disk and the executors, which have stopped before it is destroyed.
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>

#include "base/executor.h"
#include "net/method_table.h"
#include "server/api/services.h"
#include "server/features/node_with_features.h"
#include "server/gate/gate.h"
#include "support/fake_call.h"

namespace kvd::sim {

class MemberServices {
 public:
  // `io` has the part of the threads that serve the connections of clients.
  MemberServices(server::NodeWithFeatures& node, base::Executor& io, base::Executor& lists,
                 base::Executor& passwords);

  // Salts and tokens of all members depend on this seed from now on.
  static void SeedSecrets(uint64_t seed);

  const net::MethodTable& methods() const { return methods_; }
  base::Executor& io() { return io_; }
  // Gives the call to its handler, on the I/O executor.
  void Start(const std::shared_ptr<support::FakeUnaryCall>& call);
  void Start(const std::shared_ptr<support::FakeStreamCall>& call, std::string_view request);

 private:
  base::Executor& io_;
  server::Gate gate_;
  server::Services services_;
  net::MethodTable methods_;
};

}  // namespace kvd::sim
