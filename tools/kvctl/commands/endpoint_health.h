// What "healthy" means for one endpoint, in `endpoint health` and in `cluster-health`.
#pragma once

#include <string>

#include "absl/time/time.h"
#include "client.h"
#include "output/printer.h"

namespace kvd::ctl {

// A healthy endpoint serves a linearizable read within `timeout`, lists no alarm, and takes writes. `took` is the time
// of the read. Blocks; several threads may call it with one client.
EndpointHealth CheckEndpointHealth(Client& client, const std::string& endpoint, absl::Duration timeout);

}  // namespace kvd::ctl
