// A cluster of whole members (consensus core, log, store, leases, watches) on one seeded scheduler. Simulated
// are:
//
//   - the file system: in memory; a power loss removes or damages writes that were not synced; it can be full
//   - the storage engine: a power loss restores its last flush
//   - clocks: they drift and jump
//   - threads: they are slow or stall
//   - the network: it delays, drops, repeats and reorders messages, and links can be cut
//
// Kill and Crash end a member between two tasks. CrashAtOp ends it in the middle of a task; the rest of that
// task then has no effect on the disk or on other members.
//
// Thread-compatible.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "base/random.h"
#include "member_executor.h"
#include "raft/trace.h"
#include "server/features/node_with_features.h"
#include "storage/engine/engine.h"
#include "storage/store.h"
#include "support/mem_file_system.h"
#include "support/model_engine.h"
#include "support/sim_executor.h"
#include "wal/wal.h"

namespace kvd::sim {

class MemberServices;
class RaftChecker;

// Wraps the engine of a member, to observe it.
using EngineWrapper =
    std::function<std::unique_ptr<storage::Engine>(size_t member, std::unique_ptr<storage::Engine>)>;

class SimCluster {
 public:
  struct Options {
    size_t members = 3;
    size_t spare = 0;  // how many members can join later
    uint64_t seed = 1;
    double loss = 0.0;       // probability that a message is lost
    double duplicate = 0.0;  // probability that a message arrives twice; not for proposals
    base::Nanos min_delay{0};
    base::Nanos max_delay = std::chrono::milliseconds(5);
    base::Nanos read_echo_delay{0};  // each read index arrives again, up to this much later; 0: only once
    server::NodeOptions node = DefaultNode();
    std::vector<uint32_t> priorities = {};  // --leader-priority by slot; 0 for the rest
    size_t without_patience = 0;            // the first so many slots, like members of etcd
    uint64_t flush_every_batches = 50;      // the engine flushes after so many batches
    uint64_t buffer_bytes = 0;              // of storage::BufferOptions; 0: the engine has no buffer
    uint64_t wal_segment_bytes = 64'000'000;
    uint32_t max_wals = 5;
    Latency log_latency = {};    // of the log thread, for the disk
    Latency other_latency = {};  // of all other threads
    double max_drift = 0.0;      // clocks run at a speed between 1 - max_drift and 1 + max_drift
    EngineWrapper wrap_engine = nullptr;
    RaftChecker* checker = nullptr;  // checks the events and messages of all cores; borrowed
  };
  explicit SimCluster(const Options& options);
  ~SimCluster();

  base::SimScheduler& scheduler() { return scheduler_; }
  base::Random& random() { return random_; }
  size_t size() const { return members_.size(); }
  bool alive(size_t i) const { return members_[i].node != nullptr && !members_[i].dying; }
  bool booted(size_t i) const { return members_[i].created; }  // has, or had, a data directory
  bool removed(size_t i) const { return members_[i].removed; }
  bool is_read_replica(size_t i) const { return members_[i].read_replica; }
  // Whether the member runs, and is no plain learner.
  bool takes_requests(size_t i) {
    return alive(i) && (is_read_replica(i) || !node(i).own_membership().is_learner());
  }
  // Changes whenever the process of the member starts or ends.
  uint64_t life(size_t i) const { return members_[i].life; }
  server::NodeWithFeatures& node(size_t i) { return *members_[i].node; }
  // The gRPC services of a running member. The first call in a life of the member makes them.
  MemberServices& services(size_t i);
  uint64_t id(size_t i) const { return members_[i].id; }
  base::Executor& wire() { return *wire_; }
  base::FileSystem& fs(size_t i) { return *members_[i].fs; }
  server::DiskOptions DiskOf(size_t i);

  // Called before the process of a member ends.
  void SetOnTearDown(std::function<void(size_t)> hook) { on_tear_down_ = std::move(hook); }
  // Called when a member stops because its disk has failed.
  void SetOnDiskFailure(std::function<void(size_t)> hook) { on_disk_failure_ = std::move(hook); }
  // Called in a task of a member whose core has just been given a snapshot.
  void SetOnSnapshotReceived(std::function<void(size_t)> hook) { on_snapshot_received_ = std::move(hook); }
  // Called in a task of a member whose process would exit with this text. The member goes on until it is killed.
  void SetOnFailed(std::function<void(size_t, server::Node::End, const std::string&)> hook) {
    on_failed_ = std::move(hook);
  }

  // The leader that a majority of the voters follows; nullopt if there is none.
  std::optional<size_t> Leader();
  bool WaitForLeader();
  // The state of each running member, for a failure.
  std::string Describe();
  // The members of the cluster, if all of them run, follow one leader, and have applied as much as it.
  std::optional<std::vector<uint64_t>> MembersInStep();
  // Runs one task, and tears down members that ended in it. False if there is no task.
  bool Step();
  void RunFor(base::Nanos duration) { scheduler_.RunFor(duration); }
  bool RunUntil(const std::function<bool()>& done, base::Nanos limit = std::chrono::seconds(30)) {
    return scheduler_.RunUntil(done, limit);
  }

  // Power loss: the process ends, and data that were not synced can be lost.
  void Crash(size_t i);
  void Crash(size_t i, const base::MemFileSystem::CrashOptions& crash);
  // Power loss at the n-th operation on the file system from now (n >= 1), also in the middle of a task.
  void CrashAtOp(size_t i, uint64_t n, const base::MemFileSystem::CrashOptions& crash);
  // The process ends; the disk keeps everything that was written. The machine refuses connections, which the
  // other members notice.
  void Kill(size_t i);
  void Restart(size_t i);
  // Errors: those of opening the member's disk.
  absl::Status TryRestart(size_t i);
  // Gives slot `i` the ID of a member that joins now; the member itself starts with BootJoined.
  server::Member Joining(size_t i, bool learner);
  // After Joining: the member starts with --read-replica, or without it, from its next start on.
  void SetReadReplica(size_t i, bool enabled) { members_[i].read_replica = enabled; }
  absl::Status BootJoined(size_t i, std::vector<server::Member> members);

  // Appends committed entries to the log of a member that is down, to simulate a leader of another version or
  // a faulty one. Sets their index and term.
  absl::Status AppendToLog(size_t i, std::vector<raft::Entry> entries);
  // Opens the disk of a member that is down with --force-new-cluster; Restart starts it.
  absl::Status ForceNewCluster(size_t i);

  // Sets the member's apply level (server/replica/apply_level.h) from its next start on.
  void SetApplyLevel(size_t i, int level) { members_[i].apply_level = level; }

  // The member's messages are handled as with etcd or kvd 0.6: it offers no bound proposals, and takes none.
  void SetTakesNoBoundProposals(size_t i) { members_[i].takes_bound_proposals = false; }

  // Cuts a member off from all others, or connects it again.
  void Isolate(size_t i, bool cut) { cut ? (void)isolated_.insert(i) : (void)isolated_.erase(i); }
  // Loses all messages from one member to another, or delivers them again.
  void CutLink(size_t from, size_t to, bool cut) {
    cut ? (void)cut_.insert({from, to}) : (void)cut_.erase({from, to});
  }
  void SetNetwork(double loss, double duplicate, base::Nanos min_delay, base::Nanos max_delay);
  void Pause(size_t i, base::Nanos duration);
  bool paused(size_t i) { return scheduler_.clock().Monotonic() < members_[i].time->paused_until; }
  // Sets the latency of a member's log thread.
  void SetLogLatency(size_t i, const Latency& latency) { *members_[i].log_latency = latency; }
  void SetApplyLatency(size_t i, const Latency& latency) { *members_[i].apply_latency = latency; }
  // Stops the threads that would wait for a hung disk, or lets them go on.
  void Hang(size_t i, bool log, bool database);
  // As storage::DamageValues, for the databases that the member has now.
  void DamageValues(size_t i, const std::string& text, int error = 0);
  // As storage::FailWrites.
  void FailDatabaseWrites(size_t i);
  // Each `op` on a file of the log fails with this error number; 0: none does.
  void FailLogCalls(size_t i, base::MemFileSystem::Op op, int error) { members_[i].log_fault = {op, error}; }
  // While the member's directory is moved, no file of its log can be renamed or removed.
  void SetDirectoryMoved(size_t i, bool moved) { members_[i].fs->SetDisplaced(moved); }
  // Limits the free space of a member's disk. nullopt: no limit.
  void SetDiskRoom(size_t i, std::optional<uint64_t> bytes);
  // Flips a bit in the synced part of the last log segment of a member that is down. False if there is no
  // such part.
  bool CorruptLog(size_t i);
  // Makes the n-th sync from now fail (n >= 1). Its data can still be read, but a power loss removes them.
  void FailSync(size_t i, uint64_t n) { members_[i].sync_fails_in = n; }
  // While set, syncs of the member's disk succeed without effect.
  void LieAboutSync(size_t i, bool lies);
  // Damages the next `n` snapshots in transit.
  void DamageSnapshots(int n) { damage_snapshots_ += n; }
  // How long a snapshot is on its way, besides the delay of the network.
  void SetSnapshotTime(base::Nanos time) { snapshot_time_ = time; }
  // How many snapshots have arrived at the member that has this slot now.
  int snapshots_received(size_t i) const { return members_[i].snapshots_received; }
  // Makes a log file of a member that is down unreadable. False if there is none.
  bool LoseLogFile(size_t i);
  // Whether an injected disk error has occurred since the last call.
  bool TakeInjected(size_t i) { return std::exchange(members_[i].injected, false); }
  // Whether syncs of this disk have ever been without effect. Such a member can lose data that it has
  // acknowledged.
  bool disk_has_lied(size_t i) const { return members_[i].disk_has_lied; }
  // Changes the speed of a member's clocks.
  void SetClockRate(size_t i, double rate) {
    members_[i].time->SetRate(scheduler_.clock().Monotonic(), rate);
  }
  void JumpWallClock(size_t i, base::Nanos by) { members_[i].time->wall_offset += by; }
  // Ends every fault of network, disk and clock rate; members that are down stay down.
  void Heal();

  // Proposes a put on member `i`. The outcome is in *result once `finished` is true.
  struct Result {
    bool finished = false;
    server::ApplyOutcome outcome;
  };
  std::shared_ptr<Result> Put(size_t i, const std::string& key, const std::string& value, int64_t lease = 0);
  std::shared_ptr<Result> Propose(size_t i, server::RequestField field, const std::string& request);
  // The result of a linearizable read.
  struct ReadResult {
    bool finished = false;
    Error error = Error::kOk;
    bool found = false;
    std::string value;
  };
  std::shared_ptr<ReadResult> Get(size_t i, const std::string& key);

  // Whether all running members have applied the same index and have the same data.
  bool Converged();

 private:
  class Network;
  struct MemberState {
    uint64_t id = 0;
    std::vector<std::string> peer_urls;
    std::unique_ptr<base::MemFileSystem> fs;
    std::map<std::string, std::shared_ptr<storage::ModelDisk>> engines;
    std::unique_ptr<MemberTime> time;
    std::unique_ptr<MemberClock> clock;
    std::unique_ptr<Latency> log_latency;
    std::unique_ptr<Latency> apply_latency;
    std::unique_ptr<Latency> files_latency;
    std::unique_ptr<Latency> other_latency;
    std::vector<std::unique_ptr<MemberExecutor>> executors;
    std::unique_ptr<Network> network;
    std::unique_ptr<server::MemberDisk> disk;
    std::unique_ptr<server::NodeWithFeatures> node;
    std::unique_ptr<MemberServices> services;  // null until they are used
    uint64_t life = 0;
    int snapshots_received = 0;
    int apply_level = server::kNewestApplyLevel;
    bool read_replica = false;
    bool takes_bound_proposals = true;
    bool created = false;
    bool removed = false;
    // The member has ended in the middle of a task. The rest of the task has no effect, and after_crash is
    // its disk.
    bool dying = false;
    std::unique_ptr<base::MemFileSystem> after_crash;
    std::unique_ptr<raft::TraceSink> trace;
    // Planned disk faults: the number of operations until they occur.
    uint64_t dies_in = 0;
    base::MemFileSystem::CrashOptions dies_how;
    uint64_t sync_fails_in = 0;
    std::pair<base::MemFileSystem::Op, int> log_fault;
    std::string unreadable;  // a path
    bool injected = false;
    bool disk_has_lied = false;
  };
  class TraceFilter;

  static server::NodeOptions DefaultNode();
  std::string DescribeFollowers(size_t leader);
  std::optional<size_t> SlotOf(uint64_t id) const;
  bool Cut(size_t from, size_t to) const {
    return isolated_.contains(from) || isolated_.contains(to) || cut_.contains({from, to});
  }
  enum class Start { kFound, kJoin, kAgain };
  base::Random RandomOfLife(size_t i) const;
  base::Executor& AddExecutor(size_t i, const std::string& name);
  absl::Status Boot(size_t i, Start start, std::vector<server::Member> members);
  void TearDown(size_t i);
  absl::Status OnDiskOp(size_t i, base::MemFileSystem::Op op, const std::string& path);
  absl::Status OpenDisk(size_t i, bool force_new_cluster,
                        absl::FunctionRef<absl::Status(server::MemberDisk::State&)> use);

  const Options options_;
  base::Random random_;
  base::Random network_random_;
  base::Random crash_random_;
  base::SimScheduler scheduler_;
  std::unique_ptr<base::Executor> wire_;
  std::vector<server::Member> initial_members_;
  uint64_t cluster_id_ = 0;
  double loss_;
  double duplicate_;
  base::Nanos min_delay_;
  base::Nanos max_delay_;
  std::vector<MemberState> members_;
  std::function<void(size_t)> on_tear_down_;
  std::function<void(size_t)> on_disk_failure_;
  std::function<void(size_t)> on_snapshot_received_;
  std::function<void(size_t, server::Node::End, const std::string&)> on_failed_;
  int damage_snapshots_ = 0;
  base::Nanos snapshot_time_{0};
  std::set<size_t> isolated_;
  std::set<std::pair<size_t, size_t>> cut_;
};

}  // namespace kvd::sim
