#include "server/observability/metrics/node_metrics.h"

#include <map>
#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "base/durations.h"
#include "base/log.h"
#include "base/memory_budget.h"
#include "base/metrics.h"
#include "server/config/config.h"
#include "server/gate/gate.h"
#include "server/membership/read_replicas.h"
#include "server/node/node.h"
#include "server/node/problems.h"
#include "storage/store.h"
#include "storage/store_stats.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

// Shorter calls for metrics without labels.
class NodeSink {
 public:
  explicit NodeSink(base::MetricSink& sink) : sink_(sink) {}
  template <typename Number>
  void Gauge(std::string_view name, std::string_view help, Number value) {
    sink_.Gauge(name, help, static_cast<double>(value));
  }
  template <typename Number>
  void Counter(std::string_view name, std::string_view help, Number value) {
    sink_.Counter(name, help, static_cast<double>(value));
  }
  void Histogram(std::string_view name, std::string_view help, const base::Histogram& histogram) {
    sink_.Histogram(name, help, histogram);
  }
  // With the bounds of etcd's disk metrics: 1 ms to 8 s.
  void Seconds(std::string_view name, std::string_view help, const base::Durations& durations) {
    sink_.Histogram(name, help, durations.Values(base::ExponentialBounds(0.001, 2, 14)));
  }
  // For a step that etcd measures and that takes no time here: it has taken place as often as `durations` says.
  void NoTime(std::string_view name, std::string_view help, const base::Durations& durations) {
    base::HistogramValues values = base::NoValues(base::ExponentialBounds(0.001, 2, 14));
    values.counts[0] = durations.count();
    sink_.Histogram(name, help, values);
  }
  base::MetricSink& sink() { return sink_; }

 private:
  base::MetricSink& sink_;
};

void CollectConsensus(const Node& node, NodeSink sink) {
  const Replica& replica = node.replica();
  const RaftDriver::State raft = replica.driver().state();
  const RaftDriver::Stats& driver = replica.driver().stats();
  sink.Gauge("etcd_server_has_leader", "Whether or not a leader exists. 1 is existence, 0 is not.",
             replica.has_leader() ? 1 : 0);
  sink.Gauge("etcd_server_is_leader", "Whether or not this member is a leader. 1 if is, 0 otherwise.",
             replica.is_leader() ? 1 : 0);
  sink.Gauge("etcd_server_is_learner", "Whether or not this member is a learner. 1 if is, 0 otherwise.",
             node.own_membership().is_learner() ? 1 : 0);
  sink.Counter("etcd_server_leader_changes_seen_total", "The number of leader changes seen.",
               replica.leader_changes());
  sink.Counter("kvd_server_leader_suspicions_total",
               "Times that this member began to ask for an early election.", driver.suspicions.value());
  sink.Gauge("kvd_server_leader_patience_seconds",
             "The silence of a leader after which this member asks for an election.",
             std::chrono::duration<double>(driver.patience.load(std::memory_order_relaxed)).count());
  sink.Counter("etcd_server_heartbeat_send_failures_total", "Heartbeats that this leader has sent late.",
               driver.late_heartbeats.value());
  sink.Counter("etcd_server_read_indexes_failed_total",
               "Rounds of linearizable reads that a change of leaders ended.", driver.failed_reads.value());
  sink.Counter("etcd_server_slow_read_indexes_total",
               "Linearizable reads to which the quorum gave no response in time.", driver.slow_reads.value());
  sink.Gauge("etcd_server_proposals_committed_total", "The total number of consensus proposals committed.",
             raft.commit);
  sink.Gauge("etcd_server_proposals_applied_total", "The total number of consensus proposals applied.",
             replica.applier().applied_index());
  sink.Gauge("etcd_server_proposals_pending", "The current number of pending proposals to commit.",
             replica.requests_pending());
  sink.Counter("etcd_server_proposals_failed_total", "Requests that were not committed in time.",
               replica.proposals().failed());
  sink.Gauge(
      "kvd_server_members_of_other_history",
      "Members that this one refuses, because they belong to another cluster epoch or have lost their log.",
      static_cast<double>(node.epoch().refused_members()));
  sink.Gauge(
      "kvd_server_apply_level",
      "The version of the rules for applying log entries that is in force, because all members have it.",
      node.version().apply_level());
  sink.Counter("kvd_raft_refused_messages_total",
               "Raft messages from other members that a correct member does not send, and that were ignored.",
               replica.driver().refused_messages());
  for (const RaftDriver::Lag& lag : replica.driver().Lags()) {
    const base::MetricSink::Labels to = {{"To", base::HexId(lag.follower)}};
    sink.sink().Gauge("kvd_follower_lag_entries",
                      "Log entries that the follower lacks. Only the leader has it.",
                      static_cast<double>(lag.entries), to);
    sink.sink().Gauge(
        "kvd_follower_stalled_seconds",
        "For how long the follower has lacked entries without getting any. Only the leader has it.",
        std::chrono::duration<double>(lag.time).count(), to);
  }
}

void CollectMembership(const Node& node, NodeSink sink) {
  sink.sink().Gauge("etcd_server_id",
                    "Server or member ID in hexadecimal format. 1 for 'server_id' label with current ID.", 1,
                    {{"server_id", base::HexId(node.member_id())}});
  for (const Alarms::Alarm& alarm : node.alarms().List(AlarmType::kNone)) {
    sink.sink().Gauge(
        "etcd_debugging_server_alarms",
        "Alarms for every member in cluster. 1 for 'server_id' label with ID.", 1,
        {{"server_id", base::HexId(alarm.member)}, {"alarm_type", std::string(AlarmName(alarm.type))}});
  }
  if (const std::optional<Version> version = node.cluster().View()->version) {
    sink.sink().Gauge("etcd_cluster_version", "1 for the version that the cluster has agreed on.", 1,
                      {{"cluster_version", absl::StrCat(version->major, ".", version->minor)}});
  }
  sink.Gauge("kvd_server_is_read_replica", "1 if this member is a read replica.",
             node.role().enabled() ? 1 : 0);
  const std::shared_ptr<const ClusterView> view = node.cluster().View();
  sink.Gauge("kvd_server_read_replicas", "The read replicas of the cluster, whether they run or not.",
             static_cast<double>(CountReadReplicas(*view)));
  for (const auto& [id, member] : view->members) {
    if (!member.is_read_replica) continue;
    sink.sink().Gauge("kvd_server_read_replica_info", "1 for each read replica of the cluster.", 1,
                      {{"server_id", base::HexId(id)}});
  }
  sink.Counter("etcd_server_learner_promote_successes", "Learners that this leader has made voters.",
               node.members().promotions());
  node.members().failed_promotions().Collect("etcd_server_learner_promote_failures", sink.sink());
  sink.Gauge("etcd_debugging_auth_revision", "How often users and roles have changed.",
             node.auth().revision());
}

void CollectLog(const Node& node, NodeSink sink) {
  const LogWriter& writer = node.replica().log_writer();
  const wal::Wal::Stats& log = writer.log().stats();
  sink.Seconds("etcd_disk_wal_fsync_duration_seconds", "How long a sync of the log takes.", log.syncs);
  sink.Seconds("etcd_disk_wal_write_duration_seconds", "How long a write to the log takes, before its sync.",
               log.writes);
  sink.Gauge("etcd_disk_wal_write_bytes_total", "Bytes written to the log.", log.bytes.value());
  sink.Seconds("etcd_snap_fsync_duration_seconds", "How long a checkpoint of the log takes.",
               writer.checkpoints());
  sink.Seconds("etcd_debugging_snap_save_total_duration_seconds", "How long a checkpoint of the log takes.",
               writer.checkpoints());
  sink.NoTime("etcd_debugging_snap_save_marshalling_duration_seconds",
              "A checkpoint of the log has no such step.", writer.checkpoints());
}

void CollectStore(const Node& node, NodeSink sink) {
  const storage::Store& store = node.store();
  sink.Gauge("etcd_server_quota_backend_bytes", "Current backend storage quota size in bytes.",
             node.space().max_db_size());
  if (const std::optional<uint64_t> free = node.space().disk_free()) {
    sink.Gauge("kvd_disk_free_bytes",
               "Free bytes on the volume of the database or of the log, whichever has fewer.", *free);
  }
  sink.Gauge("etcd_mvcc_db_total_size_in_bytes",
             "Uncompressed bytes of the retained records and the leases, which the quota counts.",
             node.space().db_size());
  sink.Gauge("etcd_mvcc_db_total_size_in_use_in_bytes", "The same value as etcd_mvcc_db_total_size_in_bytes.",
             node.space().db_size());
  sink.Gauge("kvd_database_disk_bytes",
             "Bytes of the files of the database, including deleted data that are not freed yet.",
             store.engine_sizes().disk_bytes);
  sink.Gauge("etcd_mvcc_db_open_read_transactions", "Reads under way that hold old revisions.",
             store.open_reads());
  sink.Gauge("etcd_debugging_mvcc_current_revision", "The current revision of store.",
             store.current_revision());
  sink.Gauge("etcd_debugging_mvcc_compact_revision", "The revision of the last compaction in store.",
             store.compact_revision());
  sink.Gauge("etcd_debugging_mvcc_keys_total", "Total number of keys.", store.live_keys());
}

void CollectStoreWork(const Node& node, NodeSink sink) {
  const storage::StoreStats& stats = node.store().stats();
  const base::Durations& commits = node.replica().applier().stats().commits;
  sink.Counter("etcd_mvcc_range_total", "Ranges, also those within transactions.", stats.ranges.value());
  sink.Counter("etcd_mvcc_put_total", "Puts, also those within transactions.", stats.puts.value());
  sink.Counter("etcd_mvcc_delete_total", "Deletes, also those within transactions.", stats.deletes.value());
  sink.Counter("etcd_mvcc_txn_total", "Transactions of more than one operation.", stats.txns.value());
  sink.Gauge("etcd_debugging_mvcc_total_put_size_in_bytes", "Bytes of the keys and values of all puts.",
             stats.put_bytes.value());
  sink.Seconds("etcd_disk_backend_commit_duration_seconds", "How long a write to the database takes.",
               commits);
  sink.Seconds("etcd_debugging_disk_backend_commit_write_duration_seconds",
               "How long a write to the database takes.", commits);
  sink.NoTime("etcd_debugging_disk_backend_commit_rebalance_duration_seconds", "RocksDB has no such step.",
              commits);
  sink.NoTime("etcd_debugging_disk_backend_commit_spill_duration_seconds", "RocksDB has no such step.",
              commits);
  sink.Histogram("etcd_disk_backend_defrag_duration_seconds",
                 "How long a compaction of the whole database takes.", stats.defragment_seconds);
  sink.Gauge("etcd_disk_defrag_inflight", "1 while the whole database is compacted.",
             stats.defragmenting.value());
  sink.Histogram("etcd_disk_backend_snapshot_duration_seconds",
                 "How long it takes to read the database for a snapshot or backup, before it is sent.",
                 node.snapshot_images().seconds());
  sink.Histogram("etcd_mvcc_hash_duration_seconds", "How long a hash of the whole database takes.",
                 node.hashes().all_seconds());
  sink.Histogram("etcd_mvcc_hash_rev_duration_seconds", "How long a hash of the keys takes.",
                 node.hashes().keys_seconds());
  sink.Histogram("etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds",
                 "For how long a step of a compaction holds the index.", stats.index_pause_ms);
  sink.Histogram("etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds",
                 "How long a step of a compaction takes.", stats.slice_ms);
  sink.Histogram("etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
                 "How long a compaction takes.", stats.compaction_ms);
  sink.Counter("etcd_debugging_mvcc_db_compaction_keys_total", "Revisions that compactions have removed.",
               stats.compacted_revisions.value());
  sink.Gauge("etcd_debugging_mvcc_db_compaction_last",
             "When the last compaction ended, in seconds since 1970.", stats.last_compaction.value());
}

void CollectSnapshotWork(const Node& node, NodeSink sink) {
  const SnapshotTransfer::Stats& stats = node.snapshots().stats();
  sink.Histogram("etcd_snap_db_save_total_duration_seconds",
                 "How long it takes to build the database of a received snapshot.", stats.built_seconds);
  sink.Histogram("etcd_snap_db_fsync_duration_seconds",
                 "How long it takes to build the database of a received snapshot, whose files are synced as "
                 "they are written.",
                 stats.synced_seconds);
  sink.Gauge("etcd_server_snapshot_apply_in_progress_total",
             "1 while a received snapshot replaces the database.", stats.installing.value());
}

void CollectLeases(const Node& node, NodeSink sink) {
  const Lessor::Stats& stats = node.lessor().stats();
  sink.Counter("etcd_debugging_lease_granted_total", "Leases granted.", stats.granted.value());
  sink.Counter("etcd_debugging_lease_revoked_total", "Leases revoked, also because they had expired.",
               stats.revoked.value());
  sink.Counter("etcd_debugging_lease_renewed_total", "Keep-alives of leases that this leader has served.",
               stats.renewed.value());
  sink.Counter("etcd_debugging_server_lease_expired_total", "Expired leases that this leader has revoked.",
               node.leases().expired());
  sink.Histogram("etcd_debugging_lease_ttl_total", "The times to live of the granted leases, in seconds.",
                 stats.ttl_seconds);
}

void CollectWatches(const Node& node, NodeSink sink) {
  const WatchHub::Stats stats = node.watch_hub().stats();
  const WatchHub::Timings& timings = node.watch_hub().timings();
  sink.Gauge("etcd_debugging_mvcc_watch_stream_total", "Open streams of watches.", stats.streams);
  sink.Gauge("etcd_debugging_mvcc_watcher_total", "Watches.", stats.watchers);
  sink.Gauge("etcd_debugging_mvcc_slow_watcher_total", "Watches that are behind and read old revisions.",
             stats.unsynced_watchers);
  sink.Counter("etcd_debugging_mvcc_events_total", "Events sent to watches.", stats.events_sent);
  sink.Gauge("etcd_debugging_mvcc_pending_events_total", "Events that wait for their delivery.",
             stats.backlog_events);
  sink.Seconds("etcd_debugging_server_watch_send_loop_watch_stream_duration_seconds",
               "How long it takes to hand the events of a commit to all watches.", timings.deliveries);
  sink.Seconds("etcd_debugging_server_watch_send_loop_watch_stream_duration_per_event_seconds",
               "How long it takes to hand one event to a watch.", timings.events);
  sink.Seconds("etcd_debugging_server_watch_send_loop_control_stream_duration_seconds",
               "How long it takes to create or cancel a watch.", timings.requests);
  sink.Seconds("etcd_debugging_server_watch_send_loop_progress_duration_seconds",
               "How long it takes to send a progress notification.", timings.progress);
  sink.Seconds("kvd_watch_delay_seconds", "From a commit until its events are on their way to the clients.",
               timings.delay);
}

}  // namespace

void CollectMemoryMetrics(const base::MemoryBudget& memory, base::MetricSink& sink) {
  if (memory.process_limit() != 0) {
    sink.Gauge("kvd_memory_limit_bytes", "The limit of the process's memory.",
               static_cast<double>(memory.process_limit()));
    sink.Gauge("kvd_memory_requests_limit_bytes", "The part of the limit that requests may take now.",
               static_cast<double>(memory.limit()));
  }
  sink.Gauge("kvd_memory_requests_bytes",
             "Memory that requests and responses take, not counting very small ones.",
             static_cast<double>(memory.used()));
  sink.Gauge("kvd_memory_waiting_connections", "Connections whose next response waits for memory.",
             static_cast<double>(memory.waiting()));
  using Refusal = base::MemoryBudget::Refusal;
  for (const Refusal what : {Refusal::kRequest, Refusal::kAnswer, Refusal::kCall, Refusal::kConnection}) {
    sink.Counter("kvd_memory_refusals_total",
                 "Calls and connections that were refused or ended because memory was short.",
                 static_cast<double>(memory.refusals(what)), {{"refused", base::MemoryBudget::NameOf(what)}});
  }
}

void CollectNodeMetrics(const Node& node, base::MetricSink& sink) {
  CollectConsensus(node, NodeSink(sink));
  CollectMembership(node, NodeSink(sink));
  CollectLog(node, NodeSink(sink));
  CollectStore(node, NodeSink(sink));
  CollectStoreWork(node, NodeSink(sink));
  CollectSnapshotWork(node, NodeSink(sink));
  CollectLeases(node, NodeSink(sink));
  CollectWatches(node, NodeSink(sink));
}

void CollectProblemMetrics(const Node& node, base::MetricSink& sink) {
  const health::ClusterReport verdict = node.problems().OwnVerdict();
  sink.Gauge("kvd_cluster_state",
             "The state of the cluster as far as this member sees it: 0 healthy, 1 needs attention, 2 down.",
             static_cast<double>(verdict.state));
  const std::shared_ptr<const ClusterView> view = node.cluster().View();
  std::map<base::MetricSink::Labels, int> counts;
  for (const health::ClusterReport::Problem& problem : verdict.problems) {
    const Member* const member = view->Find(problem.member);
    const std::string name = problem.member == 0                         ? ""
                             : member == nullptr || member->name.empty() ? base::HexId(problem.member)
                                                                         : member->name;
    ++counts[{{"code", problem.code}, {"member", name}, {"state", health::StateName(problem.state)}}];
  }
  for (const auto& [labels, count] : counts) {
    sink.Gauge(
        "kvd_problems",
        "The problems that this member has or sees, with the code, member and state of `kvctl status`. "
        "Absent while there is none.",
        count, labels);
  }
}

void CollectRequestMetrics(const Node& node, Gate& gate, base::MetricSink& sink) {
  constexpr std::string_view kRequests = "etcd_server_request_duration_seconds";
  constexpr std::string_view kRequestsHelp = "How long requests take, by kind and result.";
  const auto text = [](bool success) { return std::string(success ? "true" : "false"); };
  const std::vector<double> bounds = base::ExponentialBounds(0.001, 2, 14);
  const Replica& replica = node.replica();
  replica.proposals().durations().ForEach(
      bounds, [&](std::string_view name, bool success, const base::HistogramValues& values) {
        sink.Histogram(kRequests, kRequestsHelp, values,
                       {{"type", std::string(name)}, {"success", text(success)}});
      });
  for (const bool ok : {true, false}) {
    const base::HistogramValues values = gate.keys().read_txns(ok).Values();
    if (values.sum == 0) continue;
    sink.Histogram(kRequests, kRequestsHelp, values, {{"type", "ReadonlyTxn"}, {"success", text(ok)}});
  }
  const Applier::Stats& applier = replica.applier().stats();
  applier.entries.ForEach(base::ExponentialBounds(0.0001, 2, 20), [&](std::string_view name, bool success,
                                                                      const base::HistogramValues& values) {
    sink.Histogram(
        "etcd_server_apply_duration_seconds",
        "How long requests take to have an effect once they are committed, with those applied together.",
        values, {{"version", "v3"}, {"op", std::string(name)}, {"success", text(success)}});
  });
  sink.Counter("etcd_server_slow_apply_total",
               "Batches of requests that took longer than --warning-apply-duration.",
               static_cast<double>(applier.slow_batches.value()));
  const ProposalTable::Stages& stages = replica.proposals().stages();
  const auto stage = [&](const char* name, const base::Durations& durations) {
    sink.Histogram("kvd_request_stage_seconds",
                   "How long this member's writes spend in each stage: queue, commit and apply.",
                   durations.Values(base::ExponentialBounds(0.0001, 2, 20)), {{"stage", name}});
  };
  stage("queue", stages.queue);
  stage("commit", stages.commit);
  stage("apply", stages.apply);
}

void CollectFeatureMetrics(const Config& config, base::MetricSink& sink) {
  const auto gate = [&sink](const char* name, const char* stage, bool enabled) {
    sink.Gauge("etcd_server_feature_enabled", "Whether a feature of --feature-gates is on.", enabled ? 1 : 0,
               {{"name", name}, {"stage", stage}});
  };
  const FeatureGates& features = config.features;
  // These two stand for others, to which they are applied when the flag is read.
  gate("AllAlpha", "ALPHA", false);
  gate("AllBeta", "BETA", false);
  gate("CompactHashCheck", "ALPHA", features.compact_hash_check);
  gate("FastLeaseKeepAlive", "BETA", features.fast_lease_keep_alive);
  gate("InitialCorruptCheck", "ALPHA", features.initial_corrupt_check);
  gate("LeaseCheckpoint", "ALPHA", features.lease_checkpoint);
  gate("LeaseCheckpointPersist", "ALPHA", features.lease_checkpoint_persist);
  gate("PriorityRequest", "ALPHA", features.priority_request);
  gate("SetMemberLocalAddr", "ALPHA", features.set_member_local_addr);
  gate("StopGRPCServiceOnDefrag", "ALPHA", features.stop_grpc_service_on_defrag);
  gate("TxnModeWriteWithSharedBuffer", "BETA", features.txn_mode_write_with_shared_buffer);
}

}  // namespace kvd::server
