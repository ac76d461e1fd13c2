#include "swarm.h"

#include <algorithm>
#include <array>

#include "absl/strings/str_cat.h"

namespace kvd::sim {
namespace {

using base::Nanos;
using std::chrono::milliseconds;
using std::chrono::seconds;

class Draw {
 public:
  explicit Draw(uint64_t seed) : random_(base::Random(seed).Split("swarm")) {}
  template <typename T, size_t N>
  T One(const std::array<T, N>& choices) {
    return choices[random_.Below(N)];
  }
  bool Chance(double p) { return random_.Chance(p); }
  // The time between two faults of a kind; 0 (off) in half of the runs.
  Nanos Rate() {
    static constexpr std::array<int, 4> kSeconds = {1, 3, 5, 10};
    return Chance(0.5) ? Nanos(0) : Nanos(seconds(One(kSeconds)));
  }
  uint64_t Below(uint64_t n) { return random_.Below(n); }

 private:
  base::Random random_;
};

// Three members with fast elections, and five clients on one key. The caller adds the fault that it is about.
void ReduceToOneRegister(Swarm& s) {
  auto& c = s.cluster;
  c.members = 3;
  c.spare = 0;
  c.node.election_ticks = 3;
  c.min_delay = Nanos(0);
  c.log_latency.max = milliseconds(1);
  c.loss = 0;
  s.bad_disk_every = s.member_change_every = s.kill_every = s.pause_every = Nanos(0);
  s.crash_every = s.crash_at_op_every = s.stall_every = s.full_disk_every = s.sync_failure_every = Nanos(0);
  s.partition_every = s.cut_link_every = s.transfer_every = s.bad_network_every = Nanos(0);
  s.registers_only = true;
  s.max_ops = 400;
  s.clients = 5;
  s.keys = 1;
}

}  // namespace

Swarm DrawSwarm(uint64_t seed) {
  Draw draw(seed);
  Swarm s;
  s.seed = seed;
  SimCluster::Options& c = s.cluster;
  c.seed = seed;
  c.members = draw.One(std::array<size_t, 11>{1, 2, 3, 3, 3, 3, 4, 5, 5, 6, 7});
  c.loss = draw.One(std::array<double, 6>{0, 0, 0.01, 0.02, 0.05, 0.2});
  c.duplicate = draw.One(std::array<double, 4>{0, 0, 0.01, 0.1});
  c.node.heartbeat = milliseconds(draw.One(std::array<int, 4>{20, 50, 100, 100}));
  c.node.election_ticks = draw.One(std::array<int, 4>{3, 5, 10, 10});
  c.max_delay = milliseconds(draw.One(std::array<int, 4>{1, 5, 20, 50}));
  if (c.max_delay * 6 > s.election()) c.max_delay = s.election() / 6;
  c.min_delay = draw.Chance(0.5) ? Nanos(0) : c.max_delay / 4;
  c.node.settings.snapshot_count = draw.One(std::array<uint64_t, 4>{10, 50, 200, 10'000});
  c.node.settings.snapshot_catchup_entries = draw.One(std::array<uint64_t, 4>{1, 10, 100, 5000});
  c.node.lease_checkpoints = draw.Chance(0.3);
  c.node.settings.strict_reconfig_check = draw.Chance(0.8);
  c.node.settings.watch_progress_notify_interval =
      draw.Chance(0.5) ? Nanos(milliseconds(300)) : Nanos(seconds(600));
  server::NodeLimits& limits = c.node.limits;
  limits.snapshot_point_every = draw.One(std::array<uint64_t, 3>{1, 20, 500});
  limits.trim_every = draw.One(std::array<uint64_t, 3>{5, 50, 1000});
  limits.max_message_bytes = draw.One(std::array<uint64_t, 4>{1, 200, 4096, 1 << 20});
  limits.max_inflight_messages = draw.One(std::array<size_t, 4>{1, 2, 8, 512});
  // This network reorders a window, which is then sent again. With one entry in each message, that would look like a loop.
  if (limits.max_message_bytes <= 200)
    limits.max_inflight_messages = std::min<size_t>(limits.max_inflight_messages, 64);
  limits.max_uncommitted_bytes = draw.One(std::array<uint64_t, 3>{300, 64 << 20, 64 << 20});
  limits.max_apply_bytes = draw.One(std::array<uint64_t, 3>{100, 64 << 20, 64 << 20});
  limits.watch_queue_bytes = draw.One(std::array<size_t, 3>{100, 2000, 4 << 20});
  limits.watch_slice_events = draw.One(std::array<size_t, 3>{1, 5, 1000});
  limits.watch_backlog_bytes = draw.One(std::array<size_t, 3>{500, 64 << 20, 64 << 20});
  limits.lease_checkpoint_interval = milliseconds(500);
  Draw followers(seed ^ 0x666f6c6c6f77);
  c.node.settings.catch_up_time = seconds(followers.One(std::array<int, 4>{0, 0, 1, 30}));
  limits.max_log_bytes = followers.One(std::array<uint64_t, 2>{4000, 64 << 20});
  Draw watches(seed ^ 0x77617463686573);
  limits.watch_previous_bytes = watches.One(std::array<size_t, 3>{0, 50, 4 << 20});
  Draw patience(seed ^ 0x70617469656e6365);
  c.node.patience_ticks = patience.One(std::array<int, 4>{0, 3, 4, 4});
  c.without_patience = patience.One(std::array<size_t, 4>{0, 0, 1, 2});
  c.flush_every_batches = draw.One(std::array<uint64_t, 4>{1, 5, 50, 1000});
  c.buffer_bytes = draw.One(std::array<uint64_t, 4>{0, 0, 500, 32768});
  c.wal_segment_bytes = draw.One(std::array<uint64_t, 3>{8192, 65536, 4'000'000});
  c.max_wals = draw.One(std::array<uint32_t, 2>{1, 5});
  c.log_latency.max = milliseconds(draw.One(std::array<int, 4>{0, 1, 5, 20}));
  if (c.log_latency.max * 6 > s.election()) c.log_latency.max = s.election() / 6;
  c.other_latency.max = std::chrono::microseconds(draw.One(std::array<int, 3>{0, 100, 2000}));
  c.max_drift = draw.One(std::array<double, 4>{0, 0, 0.01, 0.1});

  s.duration = seconds(draw.One(std::array<int, 3>{5, 15, 30}));
  s.clients = draw.One(std::array<size_t, 4>{1, 3, 5, 10});
  s.think = milliseconds(draw.One(std::array<int, 4>{1, 10, 50, 200}));
  s.keys = draw.One(std::array<size_t, 4>{1, 3, 10, 50});
  s.value_bytes = draw.One(std::array<size_t, 3>{0, 100, 3000});
  s.registers_only = draw.Chance(0.15);
  if (s.registers_only) {
    s.max_ops = 150;
    s.clients = draw.One(std::array<size_t, 3>{2, 3, 5});
    s.think = milliseconds(draw.One(std::array<int, 2>{5, 100}));
    s.keys = draw.One(std::array<size_t, 2>{1, 3});
  }
  s.watchers = draw.One(std::array<size_t, 4>{0, 2, 5, 10});
  s.compact_share = draw.One(std::array<double, 3>{0, 0.01, 0.1});
  s.lease_share = draw.One(std::array<double, 3>{0, 0.1, 0.4});

  bool quiet = draw.Chance(0.1);  // no faults at all
  if (!quiet) {
    s.crash_every = draw.Rate();
    s.crash_at_op_every = draw.Rate();
    s.kill_every = draw.Rate();
    s.pause_every = draw.Rate();
    s.partition_every = draw.Rate();
    s.cut_link_every = draw.Rate();
    s.stall_every = draw.Rate();
    s.full_disk_every = draw.Rate();
    s.transfer_every = draw.Rate();
    s.bad_network_every = draw.Rate();
    if (draw.Chance(0.4)) s.member_change_every = draw.Rate();
  } else {
    c.loss = c.duplicate = 0;
  }
  if (!quiet) s.damage_snapshot_every = followers.Rate();
  s.buggify = draw.Chance(0.6);
  if (!quiet) {
    s.sync_failure_every = draw.Rate();
    s.clock_change_every = draw.Rate();
    s.hasty_changes = draw.Chance(0.3);
  }
  if (s.member_change_every.count() > 0) {
    c.spare = 3;
  } else if (!quiet && c.members > 2 && draw.Chance(0.3)) {
    s.bad_disk_every = draw.Rate();
    c.spare = c.members / 2;
  }
  // Drawn apart, as the followers above, so that the other options of a seed stay as they are.
  s.arbitrary_requests = Draw(seed ^ 0x7365727669636573).Chance(0.15);
  // These runs count the snapshots of a new member. That proves something only if the leader's own log is short.
  if (s.arbitrary_requests && c.node.settings.catch_up_time > seconds(5)) {
    c.node.settings.snapshot_count = c.node.settings.snapshot_catchup_entries = 10;
    c.flush_every_batches = c.max_wals = 1;
    c.wal_segment_bytes = 8192;
  }
  s.down_for = milliseconds(draw.One(std::array<int, 4>{50, 500, 3000, 10000}));
  if (quiet) return s;
  if (draw.Chance(0.1)) {
    // Overlapping elections, with members that restart during them.
    c.members = draw.One(std::array<size_t, 3>{3, 4, 5});
    if (s.bad_disk_every.count() > 0) c.spare = c.members / 2;
    c.node.election_ticks = 3;
    c.node.heartbeat = milliseconds(50);
    c.min_delay = Nanos(0);
    c.max_delay = milliseconds(draw.One(std::array<int, 2>{40, 70}));
    c.log_latency.max = milliseconds(20);
    s.crash_every = s.kill_every = milliseconds(draw.One(std::array<int, 2>{200, 600}));
    s.pause_every = seconds(1);
    s.down_for = milliseconds(draw.One(std::array<int, 2>{20, 200}));
  } else if (draw.Chance(0.12)) {
    // Many leases, and frequent changes of the leader.
    s.registers_only = false;
    s.lease_share = 0.6;
    s.clients = 10;
    s.think = milliseconds(20);
    s.max_ops = 3000;
    c.node.heartbeat = milliseconds(20);
    c.node.election_ticks = 3;
    c.min_delay = Nanos(0);
    c.max_delay = milliseconds(5);
    c.log_latency.max = milliseconds(1);
    c.max_drift = 0;
    if (draw.Chance(0.7)) {
      // The only fault: leaders pause while clients renew leases.
      c.members = 3;
      c.spare = 0;
      c.loss = 0;
      s.duration = seconds(30);
      s.think = milliseconds(5);
      s.partition_every = s.cut_link_every = s.transfer_every = Nanos(0);
      s.bad_disk_every = s.member_change_every = Nanos(0);
      s.crash_every = s.crash_at_op_every = s.kill_every = s.stall_every = s.full_disk_every = Nanos(0);
      s.sync_failure_every = s.clock_change_every = s.bad_network_every = Nanos(0);
    }
    s.pause_every = milliseconds(700);
    if (s.kill_every.count() > 0) s.partition_every = seconds(1);
    if (draw.Chance(0.5)) {
      // Fast clients would all wait for the paused leader before it has a successor. The next pause would
      // extend the leases again.
      s.think = milliseconds(200);
      s.pause_every = seconds(2);
      s.pause_cuts_off = s.pause_delays_apply = Draw(seed ^ 0x736c6f77).Chance(0.5);
    }
  } else if (draw.Chance(0.15)) {
    // Members restart before the answers to their earlier requests arrive.
    ReduceToOneRegister(s);
    c.node.heartbeat = milliseconds(50);
    c.max_delay = milliseconds(70);
    c.read_echo_delay = seconds(1);
    s.kill_every = milliseconds(250);
    s.down_for = milliseconds(1);
    s.think = milliseconds(5);
    if (draw.Chance(0.5)) {
      // Patient clients would soon all wait for killed members.
      s.client_timeout = milliseconds(500);
      s.clients = 10;
      s.max_ops = 2000;
      s.lease_share = 0;
      s.registers_only = false;  // the general checker cannot order so many requests without a response
    }
  } else if (draw.Chance(0.05)) {
    // A leader resumes without having heard of its successor, and finds reads that began after the successor's writes.
    ReduceToOneRegister(s);
    c.node.heartbeat = milliseconds(20);
    c.max_delay = milliseconds(5);
    s.pause_every = seconds(1);
    s.pause_cuts_off = true;
    s.duration = seconds(20);
    s.think = milliseconds(200);
  }
  if (Draw(seed ^ 0x6162616e646f6e).Chance(0.03)) {
    // The leader changes all the time in a healthy cluster, while most leases are abandoned.
    ReduceToOneRegister(s);
    s.registers_only = s.buggify = false;
    s.lease_share = 0.5;
    s.think = milliseconds(300);
    s.duration = seconds(30);
    s.transfer_every = seconds(1);
  }
  s.crashes_follow_snapshots = s.crash_at_op_every.count() > 0 && Draw(seed ^ 0x696e7374616c6c).Chance(0.5);
  return s;
}

Swarm WithReadReplicas(Swarm swarm) {
  swarm.read_replicas = 5;
  swarm.cluster.members = 3;
  swarm.cluster.spare = std::max<size_t>(swarm.cluster.spare, 1) + swarm.read_replicas;
  swarm.cluster.node.auto_promote_learners = swarm.seed % 2 == 0;
  return swarm;
}

std::string Swarm::Describe() const {
  auto ms = [](Nanos t) { return t.count() / 1'000'000; };
  const server::NodeOptions& n = cluster.node;
  return absl::StrCat(
      "members ", cluster.members, ", tick ", ms(n.heartbeat), " ms, election ", n.election_ticks,
      " ticks, patience ", n.patience_ticks, " ticks (none at ", cluster.without_patience, " members), loss ",
      cluster.loss, ", delay ", ms(cluster.max_delay), " ms, snapshot count ", n.settings.snapshot_count,
      ", catch-up ", n.settings.snapshot_catchup_entries, ", flush every ", cluster.flush_every_batches,
      ", buffer ", cluster.buffer_bytes, ", segment ", cluster.wal_segment_bytes, ", drift ",
      cluster.max_drift, ", clients ", clients, ", keys ", keys, ", ", ms(duration),
      " ms; every (ms): crash ", ms(crash_every), ", in an operation ", ms(crash_at_op_every), ", kill ",
      ms(kill_every), ", pause ", ms(pause_every), ", partition ", ms(partition_every), ", cut ",
      ms(cut_link_every), ", stall ", ms(stall_every), ", full disk ", ms(full_disk_every), ", sync failure ",
      ms(sync_failure_every), ", clock ", ms(clock_change_every), ", bad disk ", ms(bad_disk_every),
      ", transfer ", ms(transfer_every), ", membership ", ms(member_change_every), ", bad network ",
      ms(bad_network_every), crashes_follow_snapshots ? "; crashes follow snapshots" : "",
      buggify ? "; buggify" : "");
}

}  // namespace kvd::sim
