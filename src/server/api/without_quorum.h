// What a member serves that has restarted and found no quorum, and how it keeps clients with other endpoints from
// depending on it (decision 30).
//
// Thread-safety: thread-safe. Ownership: borrows the gate and the clock.
#pragma once

#include <chrono>
#include <cstddef>
#include <string_view>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "net/grpc_call.h"

namespace kvd::server {

class Gate;

// Whether the call is served in Gate::Phase::kWithoutQuorum. `method` is the full path; `request` matters only for
// unary methods.
bool IsServedWithoutQuorum(const Gate& gate, std::string_view method, std::string_view request);
// Whether a call that is served without a quorum depends on the member's users and roles.
bool NeedsPermission(std::string_view method);

// The net::GrpcFilter of a member that is not ready.
//
// etcd's clients for Go and Java spread their calls over all endpoints that accept a connection, and do not repeat a
// write that has failed. But gRPC itself repeats a call once that was turned away, on a connection that is ready. So
// their calls are turned away, and the next connection is delayed. A call that comes back has no other endpoint,
// and is let in to get a response or a clear error.
class OtherEndpointsFirst {
 public:
  // For net::FrontDoor::DelayConnections.
  static constexpr base::Nanos kConnectionDelay = std::chrono::milliseconds(400);

  OtherEndpointsFirst(const Gate& gate, const base::Clock& clock) : gate_(gate), clock_(clock) {}

  // False: the call is to be turned away.
  bool LetsIn(const net::CallContext& call, std::string_view request);

 private:
  struct TurnedAway {
    base::Nanos at{0};
    base::Nanos deadline{0};
  };

  const Gate& gate_;
  const base::Clock& clock_;
  base::Mutex mutex_;
  // By a hash of the client's host, the method and the request.
  absl::flat_hash_map<size_t, TurnedAway> turned_away_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::server
