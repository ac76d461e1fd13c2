// Drives the consensus core (raft/raft_core.h). It takes proposals, messages, reads and acknowledgements from
// any thread, steps the core on the consensus executor, and gives each Ready to the log (LogWriter), the
// network (RaftTransport) and the applier (CommitSink). A leader writes its own log while its messages are on
// their way.
//
// Input that arrives while the core is busy waits in an Inbox. Under load one Ready therefore carries many
// proposals, which share one write and one sync, and one round to the quorum serves all waiting reads.
//
// Thread-safety: every public method may be called from any thread. Callbacks run on the consensus executor;
// its tasks may run on the thread of a caller of Step or OnPersisted (Executor::PostOrRun). Ownership:
// borrows everything in Parts. Its executor must have stopped before the driver is destroyed.
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "base/executor.h"
#include "base/metrics.h"
#include "base/mutex.h"
#include "base/thread_role.h"
#include "common/errors/error.h"
#include "raft/memory_log.h"
#include "raft/raft_core.h"
#include "server/replica/absent_voter.h"
#include "server/replica/commit_sink.h"
#include "server/replica/held_proposals.h"
#include "server/replica/inbox.h"
#include "server/replica/lost_log_watch.h"
#include "server/replica/proposal_table.h"
#include "server/replica/raft_transport.h"
#include "server/replica/read_rounds.h"
#include "server/replica/stored_log.h"

namespace kvd::server {

class LogWriter;

// Unapplied entries leave the memory once the log there is this many times Options::max_log_bytes.
inline constexpr uint64_t kUnappliedLogFactor = 3;

class RaftDriver {
 public:
  struct Options {
    base::Nanos tick = std::chrono::milliseconds(100);
    // Ticks to skip at the start, so that a member whose vote is needed starts an election soon.
    int advance_ticks = 0;
    // Proposals and reads that found no leader are dropped after this time.
    base::Nanos request_timeout = std::chrono::seconds(7);
    // Applied entries that the log in memory keeps for slow followers.
    uint64_t catch_up_entries = 5000;
    // A log in memory of more bytes is cut to half, whoever needs it.
    uint64_t max_log_bytes = 64 << 20;
    // The log keeps the entries that a member lacks, unless that member has made no progress for this time, or is
    // absent and would get a snapshot. 0: none are sent from the disk. The entries after a snapshot
    // stay in memory for at least 30 s, unless its receiver catches up or max_log_bytes is reached.
    base::Nanos catch_up_time = std::chrono::minutes(10);
    // Entries applied between two trims of the log in memory.
    uint64_t trim_every = 1000;
    uint64_t max_held_bytes = 1 << 30;        // of forwarded proposals that wait for the core
    raft::TraceSink* trace = nullptr;         // receives the core's events; borrowed
    std::function<void()> on_tick = nullptr;  // on the consensus executor; may be empty
    // This member has lost entries that it had acknowledged to `leader` (lost_log_watch.h). Called at most
    // once, on the consensus executor. May be empty.
    std::function<void(raft::NodeId leader, raft::Index last_index)> on_lost_log = nullptr;
    // As in StoredLog::Options; on the consensus executor.
    std::function<uint64_t()> snapshot_bytes = nullptr;
    std::function<void(raft::Index)> on_unreadable = nullptr;
  };
  struct Parts {
    base::Executor& consensus;
    base::Executor& reads;  // of the log on disk
    LogWriter& writer;
    RaftTransport& transport;
    CommitSink& sink;
    ProposalTable& proposals;  // learns to which term a request is bound
  };
  // The core's state at one moment.
  struct State {
    raft::NodeId leader = 0;  // raft::kNoNode: none is known
    raft::Role role = raft::Role::kFollower;
    raft::Term term = 0;
    raft::Index commit = 0;
    raft::Index last_index = 0;
    bool leader_is_kvd = false;  // false for etcd, and until the leader has sent a heartbeat or an entry
  };
  // The leader, the role or the term has changed. Runs on the consensus executor.
  using StateCallback = std::function<void(const State&)>;
  using ReadCallback = ReadRounds::Callback;

  RaftDriver(const raft::Config& config, std::unique_ptr<raft::MemoryLog> log, uint64_t seed, Parts parts,
             Options options, StateCallback on_state_change);
  ~RaftDriver();

  void Start();
  // Ends the ticks and fails waiting reads. Does not wait for running tasks: the caller stops the executors.
  void Stop();

  // Sets the deadline of the proposal. Without a leader it waits for one. The applier reports the outcome through the
  // ProposalTable, which must have the request of a client.
  void Propose(Proposal proposal);
  // `done` gets the core's answer. kOk means accepted, not committed.
  void ProposeConfChange(raft::ConfChange change, absl::AnyInvocable<void(raft::ProposeResult)> done);
  // `done` gets the index that must be applied before a linearizable read that starts now. Errors: kTimeout,
  // kStopped.
  void ReadIndex(ReadCallback done);
  // The same index without a round, if this member is the only one of its cluster and leads it.
  std::optional<raft::Index> ReadIndexIfAlone() const;
  // Takes messages of other members. May process them on the caller's thread; the caller holds no lock.
  void Step(std::vector<raft::Message> messages);
  void ReportUnreachable(raft::NodeId id);
  void ReportStopped(raft::NodeId id);
  void ReportSnapshot(raft::NodeId id, bool ok);
  // Gives a snapshot to the applier alone, once this member follows and has committed its entries. The log stays.
  void ReplaceState(std::shared_ptr<const raft::Snapshot> snapshot);
  // As raft::RaftCore::SetReluctant.
  void SetReluctant(bool reluctant);
  void TransferLeadership(raft::NodeId to, absl::AnyInvocable<void(raft::TransferResult)> done);
  void Campaign();
  // A follower knows no leader until it next hears from one.
  void ForgetLeader();
  // As AbsentVoter::Expect.
  void ExpectSecondVoter(raft::NodeId voter);

  // From the log writer: everything up to this Ready is durable. As for Step, the caller holds no lock.
  void OnPersisted(const raft::Persisted& ack);
  // From the applier.
  void OnApplied(raft::Index index);
  // From the applier, as Applier::Hooks::on_earlier_terms_over. Repeats or fails the proposals that are lost.
  void OnEarlierTermsOver(raft::Term term);
  // From the applier: as raft::RaftCore::SetMembership. Calls `done` afterwards, on the consensus executor.
  void SetMembership(raft::Index index, raft::ConfState membership, base::Task done);
  // Sets the log position of a snapshot that a follower would get now. Applied entries are trimmed from memory up
  // to there at most.
  void SetSnapshotPoint(raft::SnapshotMeta meta);

  State state() const;
  raft::NodeId leader() const { return leader_.load(std::memory_order_acquire); }
  bool is_leader() const { return role_.load(std::memory_order_acquire) == raft::Role::kLeader; }
  raft::Term term() const { return term_.load(std::memory_order_acquire); }
  raft::Index commit() const { return commit_.load(std::memory_order_acquire); }
  // The latest term that is known to have begun with a transfer of the leadership.
  raft::Term transferred_term() const { return transferred_term_.load(std::memory_order_acquire); }
  // When the leader was lost; nothing while there is one.
  std::optional<base::Nanos> no_leader_since() const;
  // Number of messages that a correct member does not send (raft::StepResult). They had no effect.
  uint64_t refused_messages() const { return refused_messages_.load(std::memory_order_relaxed); }
  // For the metrics; any thread.
  struct Stats {
    base::OwnedCounter failed_reads;      // rounds of reads that ended with a change of the leader
    base::OwnedCounter slow_reads;        // reads that got no answer in time
    base::OwnedCounter late_heartbeats;   // by follower
    base::OwnedCounter suspicions;        // raft::LeaderSuspected
    std::atomic<base::Nanos> patience{};  // as of the last tick
  };
  const Stats& stats() const { return stats_; }
  // How far the followers are behind. Empty unless this member leads.
  struct Lag {
    raft::NodeId follower = raft::kNoNode;
    uint64_t entries = 0;
    base::Nanos time{0};  // since the log has had an entry that the follower lacks; 0: it lacks none
  };
  std::vector<Lag> Lags() const;
  // `done` gets the core's full status.
  void GetStatus(absl::AnyInvocable<void(raft::Status)> done);

  // --- For the archive (server/archive). ---
  // Reads the log in memory.
  void WithLog(absl::AnyInvocable<void(const raft::MemoryLog&)> read);
  // Keeps the entries after `index`, in memory or on disk. UINT64_MAX: none of them.
  void KeepLogAfter(raft::Index index) { keep_after_.store(index, std::memory_order_relaxed); }

 private:
  using Read = ReadRounds::Read;
  using Task = absl::AnyInvocable<void(raft::RaftCore& core)>;
  // Input for the core.
  struct Input {
    std::vector<raft::Message> messages;
    std::vector<Proposal> proposals;
    std::vector<Read> reads;
    std::vector<Task> tasks;
    std::optional<raft::Persisted> persisted;

    void swap(Input& other) {
      messages.swap(other.messages);
      proposals.swap(other.proposals);
      reads.swap(other.reads);
      tasks.swap(other.tasks);
      persisted.swap(other.persisted);
    }
    void Clear() {
      messages.clear();
      proposals.clear();
      reads.clear();
      tasks.clear();
      persisted.reset();
    }
  };
  // A Ready that is not acknowledged to the core yet.
  struct UnackedReady {
    raft::Persisted ack;
    bool written;                     // by the log writer, which acknowledges it
    std::vector<raft::Message> send;  // once everything up to this Ready is durable
  };
  struct Follower {
    raft::Index needs_after = 0;
    base::Nanos needs_until{0};
    raft::Index match = 0;        // the last entry that it is known to have
    base::Nanos behind_since{0};  // 0: it has all entries
  };

  // Runs a task on the consensus executor, together with other input.
  void Run(Task task);
  void ProcessInbox();
  void OnTick();
  void ProposePending() ABSL_EXCLUSIVE_LOCKS_REQUIRED(consensus_role_);
  size_t CountProposable() ABSL_EXCLUSIVE_LOCKS_REQUIRED(consensus_role_);
  void DropExpired(base::Nanos now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(consensus_role_);
  void StartRead() ABSL_EXCLUSIVE_LOCKS_REQUIRED(consensus_role_);
  void StepMessage(raft::Message message) ABSL_EXCLUSIVE_LOCKS_REQUIRED(consensus_role_);
  void SaveCommitIfIdle() ABSL_EXCLUSIVE_LOCKS_REQUIRED(consensus_role_);
  bool TakesProposals() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(consensus_role_);
  void UpdateAbsentVoter() ABSL_EXCLUSIVE_LOCKS_REQUIRED(consensus_role_);
  void HandleReadys() ABSL_EXCLUSIVE_LOCKS_REQUIRED(consensus_role_);
  void HandleReady(raft::Ready& ready) ABSL_EXCLUSIVE_LOCKS_REQUIRED(consensus_role_);
  void Acknowledge(const raft::Persisted& ack) ABSL_EXCLUSIVE_LOCKS_REQUIRED(consensus_role_);
  void AckUnwritten() ABSL_EXCLUSIVE_LOCKS_REQUIRED(consensus_role_);
  void CampaignIfAlone() ABSL_EXCLUSIVE_LOCKS_REQUIRED(consensus_role_);
  void PublishState() ABSL_EXCLUSIVE_LOCKS_REQUIRED(consensus_role_);
  void PublishWhetherAlone() ABSL_EXCLUSIVE_LOCKS_REQUIRED(consensus_role_);
  // The executor that the caller lends if that may write the log and apply (base/lent_thread.h), else null.
  base::Executor* ThreadToBorrow() const;
  void TrimLog() ABSL_EXCLUSIVE_LOCKS_REQUIRED(consensus_role_);
  void LeaveUnappliedOnDisk() ABSL_EXCLUSIVE_LOCKS_REQUIRED(consensus_role_);
  void UpdateFollowers(base::Nanos now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(consensus_role_);
  void NoteSuspicion(const raft::LeaderSuspected& suspected);
  void NoteLateHeartbeat(base::Nanos now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(consensus_role_);
  // The last index up to which neither another member nor the archive needs the log.
  raft::Index Unneeded(base::Nanos now) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(consensus_role_);
  bool OutrunsApplier(const raft::Message& append) ABSL_EXCLUSIVE_LOCKS_REQUIRED(consensus_role_);

  const Options options_;
  base::Executor& consensus_;
  LogWriter& writer_;
  RaftTransport& transport_;
  CommitSink& sink_;
  ProposalTable& proposals_;
  const StateCallback on_state_change_;

  base::ThreadRole consensus_role_;
  std::unique_ptr<raft::MemoryLog> log_ ABSL_GUARDED_BY(consensus_role_);
  StoredLog stored_;
  std::unique_ptr<raft::RaftCore> core_ ABSL_GUARDED_BY(consensus_role_);
  AbsentVoter absent_voter_;
  HeldProposals held_ ABSL_GUARDED_BY(consensus_role_);
  HeldProposals held_changes_ ABSL_GUARDED_BY(consensus_role_);  // while RaftCore::ConfChangeAwaitsApply
  std::vector<Proposal> pending_ ABSL_GUARDED_BY(consensus_role_);
  bool pending_have_waited_ ABSL_GUARDED_BY(consensus_role_) = false;  // so their clients may have left
  raft::Term proposed_in_ ABSL_GUARDED_BY(consensus_role_) =
      0;  // the term of the entries that proposals_ keeps
  ReadRounds reads_ ABSL_GUARDED_BY(consensus_role_);
  bool read_timer_runs_ ABSL_GUARDED_BY(consensus_role_) = false;
  std::vector<UnackedReady> unacked_ ABSL_GUARDED_BY(consensus_role_);  // in order
  std::optional<raft::HardState> unwritten_hard_ ABSL_GUARDED_BY(consensus_role_);
  int idle_ticks_ ABSL_GUARDED_BY(consensus_role_) = 0;  // since the commit index or the log has changed
  // Installed by the core, and not durable in the log yet; with the number of the Ready.
  std::deque<std::pair<uint64_t, std::shared_ptr<const raft::Snapshot>>> unwritten_snapshots_
      ABSL_GUARDED_BY(consensus_role_);
  raft::Index reported_applied_ ABSL_GUARDED_BY(consensus_role_) = 0;  // to the core
  raft::Index trimmed_at_ ABSL_GUARDED_BY(consensus_role_) = 0;        // reported_applied_ at the last trim
  uint64_t trimmed_bytes_ ABSL_GUARDED_BY(consensus_role_) = 0;        // of the log after the last trim
  std::map<raft::NodeId, Follower> followers_
      ABSL_GUARDED_BY(consensus_role_);  // or those that would be, if this member led
  base::Nanos applied_at_ ABSL_GUARDED_BY(consensus_role_){
      0};  // the last tick that found more entries applied
  raft::Index applied_at_tick_ ABSL_GUARDED_BY(consensus_role_) = 0;
  bool drops_appends_ ABSL_GUARDED_BY(consensus_role_) = false;
  std::shared_ptr<const raft::Snapshot> replacement_ ABSL_GUARDED_BY(consensus_role_);  // of ReplaceState
  base::Nanos next_refusal_log_ ABSL_GUARDED_BY(consensus_role_){0};
  base::Nanos next_heartbeat_log_ ABSL_GUARDED_BY(consensus_role_){0};
  base::Nanos last_tick_ ABSL_GUARDED_BY(consensus_role_){0};
  LostLogWatch lost_log_ ABSL_GUARDED_BY(consensus_role_);
  Stats stats_;  // written on the consensus executor
  mutable base::Mutex lags_mutex_;
  std::vector<Lag> lags_ ABSL_GUARDED_BY(lags_mutex_);
  bool stopped_ ABSL_GUARDED_BY(consensus_role_) = false;

  Inbox<Input> inbox_;
  Input taken_ ABSL_GUARDED_BY(consensus_role_);  // empty outside ProcessInbox

  std::atomic<raft::NodeId> leader_{0};
  std::atomic<raft::Role> role_{raft::Role::kFollower};
  std::atomic<raft::Term> term_{0};
  std::atomic<raft::Term> transferred_term_{0};
  std::atomic<bool> leader_is_kvd_{false};
  std::atomic<raft::Index> commit_{0};
  std::atomic<raft::Index> last_index_{0};
  std::atomic<raft::Index> applied_{0};
  // While the only member leads: an entry of its own term. Otherwise UINT64_MAX.
  std::atomic<raft::Index> alone_from_{raft::Index(UINT64_MAX)};
  std::atomic<raft::Index> keep_after_{raft::Index(UINT64_MAX)};
  std::atomic<uint64_t> refused_messages_{0};
  std::atomic<int64_t> no_leader_since_{0};  // nanoseconds; -1 while there is a leader
};

}  // namespace kvd::server
