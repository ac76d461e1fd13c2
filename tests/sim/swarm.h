// The options of one run, drawn from its seed (swarm testing). Each run has its own mixture of load and
// faults, and some kinds are off. This finds bugs that need one kind often, which a run with everything at
// once would hide.
#pragma once

#include <cstdint>
#include <string>

#include "sim_cluster.h"

namespace kvd::sim {

struct Swarm {
  uint64_t seed = 1;
  SimCluster::Options cluster;
  base::Nanos duration = std::chrono::seconds(20);  // of the part with faults

  size_t read_replicas = 0;  // they join during the run, in the last of the spare slots

  // The load.
  size_t clients = 4;
  base::Nanos think = std::chrono::milliseconds(20);      // on average, between two requests of a client
  base::Nanos client_timeout = std::chrono::seconds(10);  // after it, a client sends its next request
  size_t keys = 10;
  size_t value_bytes = 10;
  size_t max_ops = 3000;
  // Only operations that the general linearizability checker supports (wgl_checker.h).
  bool registers_only = false;
  size_t watchers = 3;
  double compact_share = 0;
  double lease_share = 0;

  // Whether clients send arbitrary requests to the gRPC services in the end (service_phase.h).
  bool arbitrary_requests = false;

  // Average time between two faults of a kind; 0: no such fault.
  base::Nanos crash_every{0};
  base::Nanos crash_at_op_every{0};
  bool crashes_follow_snapshots = false;  // most members lose power while they install a snapshot
  base::Nanos kill_every{0};
  bool spares_leader = false;  // crashes, kills, pauses and stalls hit only the other members
  base::Nanos pause_every{0};
  bool pause_cuts_off = false;      // a paused member also loses the messages of the others
  bool pause_delays_apply = false;  // it was in a long apply, which goes on after the pause
  base::Nanos partition_every{0};
  base::Nanos cut_link_every{0};
  base::Nanos stall_every{0};
  base::Nanos full_disk_every{0};
  base::Nanos sync_failure_every{0};
  base::Nanos clock_change_every{0};
  // Affects fewer than half of the members, so that no committed entry is lost.
  base::Nanos bad_disk_every{0};
  base::Nanos transfer_every{0};
  base::Nanos member_change_every{0};
  base::Nanos bad_network_every{0};
  base::Nanos damage_snapshot_every{0};
  // Starts a second membership change while the first is in progress.
  bool hasty_changes = false;
  // Enables BUGGIFY sites (base/sites.h).
  bool buggify = false;
  base::Nanos down_for = std::chrono::seconds(3);  // the longest time until a stopped member restarts

  base::Nanos election() const { return cluster.node.heartbeat * cluster.node.election_ticks; }
  std::string Describe() const;
};

Swarm DrawSwarm(uint64_t seed);
// The same load and faults on three voters and five read replicas.
Swarm WithReadReplicas(Swarm swarm);

}  // namespace kvd::sim
