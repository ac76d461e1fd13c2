// Options of a node, and the executors that it runs on.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "base/executor.h"
#include "server/config/settings.h"
#include "server/membership/initial_members.h"
#include "server/replica/apply_level.h"

namespace kvd::base {
class MemoryBudget;
}  // namespace kvd::base

namespace kvd::raft {
class TraceSink;
}  // namespace kvd::raft

namespace kvd::server {

// Borrowed. Several may be the same one.
struct NodeExecutors {
  base::Executor& consensus;        // the consensus core
  base::Executor& log;              // writes and syncs of the log
  base::Executor& apply;            // changes of the state machine
  base::Executor& watch;            // delivery of events
  base::Executor& background;       // short periodic work and timers
  base::Executor& bulk;             // work that reads or writes the whole store, and takes long
  base::Executor& scans;            // hashes and snapshots, for which the whole store is read
  base::Executor& lists;            // long lists, and old entries for followers
  base::Executor* scrub = nullptr;  // reads all files, and blocks meanwhile; null: no scrub

  base::Executor* passwords = nullptr;  // hashes of passwords; null: `lists`
};

// Sizes that suit every process. The simulation draws other ones, so that rare cases become frequent.
struct NodeLimits {
  uint64_t snapshot_point_every = 500;        // entries applied between two snapshot points (log_trimmer.h)
  uint64_t trim_every = 1000;                 // entries applied between two trims of the log in memory
  uint64_t max_message_bytes = 1 << 20;       // of entries in one append message
  size_t max_inflight_messages = 512;         // unacknowledged append messages to one follower
  uint64_t max_uncommitted_bytes = 64 << 20;  // the leader refuses proposals beyond it
  uint64_t max_apply_bytes = 64 << 20;        // of committed entries that are not applied yet
  uint64_t max_pending_bytes = 192 << 20;     // of this member's proposals that have no outcome yet
  uint64_t max_log_bytes = 64 << 20;          // of the log in memory
  uint64_t snapshot_cost_bytes = 8 << 20;     // a snapshot counts as the database and this much
  base::Nanos lease_checkpoint_interval = std::chrono::minutes(5);
  size_t watch_queue_bytes = 4 << 20;     // of one stream; its watchers fall behind beyond it
  size_t watch_slice_events = 1000;       // of old revisions, read at a time
  size_t watch_backlog_bytes = 64 << 20;  // of published events that wait for delivery
  size_t watch_previous_bytes = 4 << 20;  // of previous records that are read for watches at a time
  size_t max_watch_bytes = SIZE_MAX;      // of the watches of all clients, without their events
};

struct NodeOptions {
  Settings settings = {};
  // The rest is derived from several settings, or from the machine.
  std::string name;
  std::vector<std::string> client_urls;  // published to the cluster
  std::string cas_of_file;               // as in Config
  base::Nanos heartbeat = std::chrono::milliseconds(100);
  int election_ticks = 10;         // heartbeats in an election timeout
  int patience_ticks = 0;          // as in raft::Config
  uint64_t scrub_rate = 0;         // bytes per second; 0: no limit
  base::Nanos keep_time{0};        // retention of old revisions; 0: not set
  int64_t keep_revisions = 0;      // likewise
  bool lease_checkpoints = false;  // etcd's, for members of etcd that have its feature gate
  base::Nanos auth_token_ttl = std::chrono::minutes(5);  // see AuthStore
  // Between two comparisons of the members' hashes of compactions; 0: none.
  base::Nanos compact_hash_check_interval{0};
  bool leaves_without_space = true;        // false: its clients cannot turn to another member
  bool auto_promote_learners = false;      // as soon as they have caught up with the leader
  InitialMemberList initial_members = {};  // if not empty, members may add themselves (join_requests.h)
  uint64_t seed = 0;                       // of the election timeouts
  raft::TraceSink* trace = nullptr;        // receives the events of the consensus core; borrowed
  int apply_level = kNewestApplyLevel;     // lower for a member of an older version in a test (apply_level.h)
  NodeLimits limits = {};
  base::MemoryBudget* memory = nullptr;  // of requests and answers; borrowed. Null: no limit

  base::Nanos ElectionTimeout() const { return heartbeat * election_ticks; }
  // For the work 5 seconds, and the time of two elections (ETCD: config.ReqTimeout).
  base::Nanos RequestTimeout() const { return std::chrono::seconds(5) + 2 * ElectionTimeout(); }
};

}  // namespace kvd::server
