// Confines a client to the keys with a prefix: adds it to the keys of requests, and removes it from those of responses.
//
// Threads: as for every Transport. Ownership: owns the inner transport.
#pragma once

#include "client/transport.h"

namespace kvd::embed {

// Returns `inner` itself if the prefix is empty.
std::unique_ptr<Transport> WithPrefix(const std::string& prefix, std::unique_ptr<Transport> inner);

}  // namespace kvd::embed
