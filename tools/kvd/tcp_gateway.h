// Forwards each connection to one endpoint, byte for byte, so TLS ends at the member (ETCD:
// server/proxy/tcpproxy).
//
// An endpoint that cannot be reached comes last until an attempt succeeds. One that closes a new gRPC connection, as
// a member out of service does, is passed over for some seconds. A client's connection goes to one endpoint after the
// other. It is closed when all have failed, or when its bytes cannot be sent again (client_opening.h).
//
// Threads: everything runs on the calling thread.
#pragma once

#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "base/clock.h"
#include "gateway_endpoints.h"

namespace kvd::proxy {

// Listens on `own`, calls `on_ready`, and returns OK after SIGTERM or SIGINT. Errors: it cannot listen.
absl::Status RunTcpGateway(const Endpoint& own, std::vector<Endpoint> endpoints, base::Nanos retry_delay,
                           absl::FunctionRef<void()> on_ready);

}  // namespace kvd::proxy
