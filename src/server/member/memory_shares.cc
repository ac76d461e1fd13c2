#include "server/member/memory_shares.h"

#include <algorithm>
#include <fstream>

#include "base/log.h"
#include "server/disk/disk_options.h"
#include "server/member/cgroup.h"
#include "server/node/node_options.h"
#include "server/node/peers/peer_link.h"

namespace kvd::server {
namespace {

constexpr uint64_t kMiB = uint64_t{1} << 20;
constexpr uint64_t kDefaultPercent = 70;
// Code, threads, connections without requests, and buffers that are not counted one by one.
constexpr uint64_t kProcessBytes = 32 * kMiB;
constexpr uint64_t kLeastLatestCache = 16 * kMiB;
constexpr uint64_t kLeastForRequests = 64 * kMiB;
// A connection with TLS, and the small calls and responses that it may always have (base::MemoryBudget::kOwnBytes).
constexpr uint64_t kConnectionBytes = uint64_t{128} << 10;

uint64_t MachineMemory(const std::string& root) {
  std::ifstream file(root + "/proc/meminfo");
  std::string name;
  uint64_t kibibytes = 0;
  while (file >> name >> kibibytes) {
    if (name == "MemTotal:") return kibibytes << 10;
    file.ignore(256, '\n');
  }
  return 0;
}

}  // namespace

size_t MemoryShares::Connections() const {
  return limit == 0 ? SIZE_MAX : limit / kConnectionBytes;
}

uint64_t MemoryShares::Base() const {
  return kProcessBytes + block_cache + list_cache + latest_cache + 2 * write_buffer + log + peer_bodies;
}

uint64_t MemoryShares::Usable() const {
  // An eighth of the memory is for code, stacks, and free pages that the allocator keeps for a moment.
  return limit - limit / 8;
}

uint64_t MemoryShares::ForRequests(uint64_t taken) const {
  if (limit == 0) return UINT64_MAX;
  const uint64_t others = std::max(taken, Base());
  return std::max(kLeastForRequests, Usable() - std::min(Usable(), others));
}

bool MemoryShares::HasRoomForRequests(uint64_t taken) const {
  return limit == 0 || taken + kLeastForRequests <= Usable();
}

MemoryShares ShareMemory(uint64_t limit) {
  const DiskOptions disk;
  const NodeLimits node;
  MemoryShares shares{limit,
                      disk.block_cache_bytes,
                      disk.list_cache_bytes,
                      disk.write_buffer_bytes,
                      node.max_log_bytes,
                      node.max_watch_bytes,
                      PeerLink::Options().max_unidentified_bytes,
                      disk.latest_cache_bytes};
  if (limit == 0) return shares;
  shares.block_cache = std::min(shares.block_cache, limit / 8);
  shares.list_cache = std::min(shares.list_cache, limit / 32);
  shares.latest_cache = std::clamp(limit / 32, kLeastLatestCache, shares.latest_cache);
  shares.write_buffer = std::min(shares.write_buffer, limit / 32);
  shares.log = std::min(shares.log, limit / 32);
  shares.peer_bodies = std::min(shares.peer_bodies, limit / 32);
  shares.watches = limit / 4;
  return shares;
}

uint64_t AvailableMemory(const std::string& root) {
  const uint64_t machine = MachineMemory(root);
  const uint64_t cgroup = CgroupMemory(root).value_or(UINT64_MAX);
  return machine == 0 && cgroup == UINT64_MAX ? 0 : std::min(machine == 0 ? UINT64_MAX : machine, cgroup);
}

MemoryShares PrepareMemory(std::optional<uint64_t> memory_limit) {
  const uint64_t limit = memory_limit ? *memory_limit : AvailableMemory() / 100 * kDefaultPercent;
  const MemoryShares shares = ShareMemory(limit);
  if (limit == 0) {
    KVD_LOG(kInfo, "there is no memory limit");
  } else {
    KVD_LOG(kInfo, "memory limit", {"limit-bytes", limit}, {"block-cache-bytes", shares.block_cache},
            {"for-requests-bytes", shares.ForRequests(0)});
  }
  return shares;
}

}  // namespace kvd::server
