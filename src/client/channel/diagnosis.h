// Finds out why gRPC cannot connect to an endpoint. gRPC's own errors do not say it: a port with TLS, a peer
// port and a missing client certificate all look like a closed connection.
//
// Thread-safety: a function of its arguments. It blocks.
#pragma once

#include <vector>

#include "absl/time/time.h"
#include "client/channel/addresses.h"
#include "client/channel/fault.h"
#include "client/channel/route.h"

namespace kvd::channel {

inline constexpr char kNoResponse[] = "no response";

// `addresses`: those of the route's first hop; not empty.
Fault Diagnose(const Route& route, const std::vector<Address>& addresses, absl::Duration limit);

}  // namespace kvd::channel
