// The BootstrapEnvironment of a simulated start. A request or a pause lets the simulation run until it has ended.
//
// Thread-safety: the functions of the result are for the body of `call`. Borrows all arguments.
#pragma once

#include <cstddef>
#include <memory>

#include "base/file_system.h"
#include "operator/address_network.h"
#include "operator/blocking_call.h"
#include "server/bootstrap/bootstrap.h"

namespace kvd::sim {

// Has no DNS and no discovery service. Tasks that are left when `call` is destroyed do nothing.
server::BootstrapEnvironment SimulatedEnvironment(AddressNetwork& network, size_t machine,
                                                  const server::Config& config, base::FileSystem& fs,
                                                  const std::shared_ptr<BlockingCall>& call);

}  // namespace kvd::sim
