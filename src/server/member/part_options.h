// The options of each part of a member, from the member's settings.
//
// Thread-safety: functions of their arguments.
#pragma once

#include <cstddef>

#include "net/front_door.h"
#include "server/config/config.h"
#include "server/disk/member_disk.h"
#include "server/member/descriptors.h"
#include "server/member/memory_shares.h"
#include "server/node/node.h"
#include "server/node/peers/peer_link.h"

namespace kvd::server {

DiskOptions DiskOptionsOf(const Config& config, const DescriptorShares& descriptors,
                          const MemoryShares& memory);
NodeOptions NodeOptionsOf(const Config& config, const MemoryShares& memory, base::MemoryBudget& requests);
PeerLink::Options PeerOptionsOf(const Config& config, const DescriptorShares& descriptors,
                                const MemoryShares& memory);
net::FrontDoorOptions DoorOptionsOf(const Config& config, size_t max_connections, base::MemoryBudget& memory);

}  // namespace kvd::server
