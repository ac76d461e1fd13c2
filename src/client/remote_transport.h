// Calls members over the network, with the gRPC library. One thread waits for all calls of a client.
//
// Ownership: borrows the loop and the waits.
#pragma once

#include <memory>
#include <vector>

#include "base/executor.h"
#include "client/dialer.h"
#include "client/transport.h"
#include "client/waits.h"

namespace kvd::embed {

std::unique_ptr<Transport> MakeRemoteTransport(const RemoteOptions& options, base::Executor& loop,
                                               Waits& waits);

}  // namespace kvd::embed
