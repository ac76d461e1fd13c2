#include "server/member/part_options.h"

#include <algorithm>
#include <string>
#include <vector>

#include "base/random.h"
#include "server/bootstrap/bootstrap.h"
#include "server/bootstrap/member_network.h"
#include "server/membership/version.h"

namespace kvd::server {
namespace {

// Longer than a copy of the data directory takes. kubeadm gives up after 30 seconds.
constexpr base::Nanos kKeepRemoved = std::chrono::minutes(2);

}  // namespace

DiskOptions DiskOptionsOf(const Config& config, const DescriptorShares& descriptors,
                          const MemoryShares& memory) {
  DiskOptions disk;
  disk.settings = config;
  disk.member_dir = config.MemberDir();
  disk.wal_dir = config.WalDir();
  disk.snap_dir = config.SnapDir();
  disk.backend_dir = config.BackendDir();
  disk.keep_removed = kKeepRemoved;
  disk.program_version = std::string(KvdVersion());
  disk.name = config.name;
  disk.force_new_cluster = config.force_new_cluster;
  disk.seed = base::SystemSeed();
  // An operator who gives no peer URLs does not mean to replace the registered ones with the default.
  if (config.advertise_peer_urls != DefaultConfig().advertise_peer_urls) {
    disk.peer_urls = ToStrings(config.advertise_peer_urls);
  }
  disk.may_drop_v2_data = config.MayDropV2Data();
  disk.max_open_files = descriptors.database_files;
  disk.block_cache_bytes = memory.block_cache;
  disk.list_cache_bytes = memory.list_cache;
  disk.latest_cache_bytes = memory.latest_cache;
  disk.log_memory_bytes = kUnappliedLogFactor * memory.log;
  // The log, and the disk space that is kept free, then take at most a third of a small volume.
  const uint64_t share = std::max<uint64_t>(config.library.volume_bytes / 32, 1 << 20);
  disk.wal_segment_bytes = std::min(disk.wal_segment_bytes, share);
  disk.write_buffer_bytes = std::min(memory.write_buffer, share);
  return disk;
}

NodeOptions NodeOptionsOf(const Config& config, const MemoryShares& memory, base::MemoryBudget& requests) {
  NodeOptions node;
  node.settings = config;
  node.name = config.name;
  node.cas_of_file = config.cas_of_file;
  node.client_urls = ToStrings(config.advertise_client_urls);
  node.heartbeat = std::chrono::milliseconds(config.heartbeat_interval_ms);
  node.election_ticks = config.ElectionTicks();
  // With other timers, the operator has said how long a leader may be silent. The values decide, not whether they are
  // given, because configuration files often repeat the defaults.
  const Settings defaults;
  if (config.heartbeat_interval_ms == defaults.heartbeat_interval_ms &&
      config.election_timeout_ms == defaults.election_timeout_ms) {
    node.patience_ticks = 4;
  }
  node.scrub_rate = config.scrub_rate;
  node.keep_time = config.auto_compaction_period;
  node.keep_revisions = config.auto_compaction_revisions;
  if (config.features.compact_hash_check) node.compact_hash_check_interval = config.compact_hash_check_time;
  const bool members_join = config.initial_cluster_state == ClusterState::kAuto;
  if (members_join) node.initial_members.members = InitialMembers(config).value_or(std::vector<Member>());
  node.initial_members.token = config.library.token;
  node.initial_members.is_open = config.library.is_open || (members_join && config.HasClusterFile());
  node.lease_checkpoints = config.features.lease_checkpoint;
  node.leaves_without_space = !config.library.is_embedded;
  node.auto_promote_learners = config.auto_promote_learners || members_join;
  const absl::StatusOr<AuthTokenSettings> tokens = ParseAuthToken(config.auth_token);
  // With JSON Web Tokens, only local tokens are simple ones.
  const bool simple = tokens.ok() && tokens->kind != AuthTokenSettings::Kind::kNone;
  constexpr uint64_t kMostSeconds = 9'000'000'000;  // that fit into nanoseconds
  node.auth_token_ttl =
      std::chrono::seconds(simple ? std::min(config.auth_token_ttl_seconds, kMostSeconds) : 0);
  node.seed = base::SystemSeed();
  node.limits.max_uncommitted_bytes = memory.log;
  node.limits.max_apply_bytes = memory.log;
  node.limits.max_pending_bytes = 3 * memory.log;
  node.limits.max_log_bytes = memory.log;
  node.limits.watch_backlog_bytes = memory.log;
  node.memory = &requests;
  node.limits.max_watch_bytes = memory.watches;
  return node;
}

PeerLink::Options PeerOptionsOf(const Config& config, const DescriptorShares& descriptors,
                                const MemoryShares& memory) {
  PeerLink::Options link;
  link.server_version = std::string(kEtcdVersion);
  link.peer_urls = ToStrings(config.advertise_peer_urls);
  link.read_timeout = config.raft_read_timeout;
  link.write_timeout = config.raft_write_timeout;
  link.dial_timeout = PeerDialTimeout(config);
  link.listen = ListenPolicyOf(config);
  link.routes = PeerRoutes(config);
  link.max_connections = descriptors.peer_connections;
  link.max_unidentified_bytes = memory.peer_bodies;
  // A message has one entry of any size, and more entries only up to 1 MiB.
  link.max_identified_bytes =
      std::max<size_t>(memory.peer_bodies, config.MaxReceiveBytes() + (size_t{2} << 20));
  link.check_client_address = !config.peer_tls.skip_client_san_verification;
  return link;
}

net::FrontDoorOptions DoorOptionsOf(const Config& config, size_t max_connections,
                                    base::MemoryBudget& memory) {
  net::FrontDoorOptions door;
  door.listen = ListenPolicyOf(config);
  door.max_receive_message_bytes = static_cast<uint32_t>(config.MaxReceiveBytes());
  // The JSON of a request is longer than its message: base64, names, and blanks.
  door.max_http_body_bytes = 2 * config.MaxReceiveBytes();
  door.max_connections = max_connections;
  door.memory = &memory;
  door.max_concurrent_streams = config.max_concurrent_streams;
  door.keepalive_min_time = config.grpc_keepalive_min_time;
  door.keepalive_permit_without_stream = config.grpc_keepalive_permit_without_stream;
  // As in grpc-go, the server pings once a second at most.
  door.keepalive_interval =
      config.grpc_keepalive_interval <= base::Nanos(0)
          ? base::Nanos(0)
          : std::max<base::Nanos>(config.grpc_keepalive_interval, std::chrono::seconds(1));
  door.keepalive_timeout = config.grpc_keepalive_timeout;
  return door;
}

}  // namespace kvd::server
