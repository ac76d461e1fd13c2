// What a member serves outside Gate::Phase::kServing, and how it makes clients use other endpoints (decision 41).
//
// Thread-safety: thread-safe.
#pragma once

#include <string_view>

#include "base/clock.h"
#include "net/grpc_call.h"

namespace kvd::server {

class Gate;

// Whether the call is served without a quorum, or out of service. `request` matters only for unary methods.
bool IsServedAlone(const Gate& gate, const net::CallContext& call, std::string_view request);

// The member's net::GrpcFilter. False: the call is turned away.
//
// A member that knows of no serving member keeps accepting connections, because etcdctl must get its backup. It may
// only be cut off, though. Most gRPC libraries repeat a call once that was turned away, on a connection that is ready.
// The next connection to this member takes kConnectionDelay, so that is one to another member.
bool LetsIn(const Gate& gate, const net::CallContext& call, std::string_view request);
inline constexpr base::Nanos kConnectionDelay = std::chrono::milliseconds(400);

}  // namespace kvd::server
