// The consensus core: Raft as a state machine without I/O, threads, clock or logging.
//
// Events go in: ticks, messages, proposals, and reports of what was written and applied. Numbered batches of
// effects come out (Ready). Each tells the driver what to write, send and apply, and which reads may be
// served.
//
// The core behaves as etcd's members do, so both can be members of one cluster. PreVote and CheckQuorum are
// always on. Learners, joint configurations, leadership transfer and linearizable reads are supported.
//
// Example of a driver. `log` is a MemoryLog. Everything but the two posted tasks runs on the core's thread.
//
//   void OnEvent(Event event) {
//     event.Deliver(core);              // calls Tick, Step, Propose, ReadIndex, OnPersisted, OnApplied, ...
//     while (core.HasReady()) {
//       Ready ready = core.TakeReady();
//       if (ready.snapshot) log.InstallSnapshot(ready.snapshot->meta);
//       log.Append(ready.append);
//       Send(ready.send_now);
//       disk.Post([=] {
//         Write(ready.snapshot, ready.append, ready.hard);
//         if (ready.must_sync) Sync();
//         Send(ready.send_after_persist);
//         PostEvent(Persisted(ready.ack));                          // core.OnPersisted
//       });
//       applier.Post([=] {
//         if (ready.snapshot) ReplaceStateMachine(ready.snapshot);  // only once it is on disk
//         for (const Entry& entry : ready.committed) Apply(entry);
//         if (!ready.committed.empty()) PostEvent(Applied(ready.committed.back().index));  // core.OnApplied
//       });
//       for (const ReadState& read : ready.reads) ServeOnceApplied(read.index, read.token);
//     }
//   }
//
// Rules for the driver:
//
//   1. Write the Readys to disk in their order. More Readys may be taken while earlier ones are being written.
//   2. Acknowledge every Ready by OnPersisted, in order, also one that has nothing to write. Acknowledging
//      Ready n acknowledges all before it, so one call is enough for Readys that were written together.
//   3. Send send_after_persist of Ready n only when Readys 1 to n are on disk.
//   4. When a committed entry changes the membership, decode it (raft/conf_change.h), calculate the new
//      membership (Change in raft/membership.h), and pass it to SetMembership before OnApplied reports the
//      index. An entry that the application rejects or cannot read, or whose change is impossible, changes
//      nothing.
//   5. Reads and forwarded proposals can get lost with a message or with a change of leader. Ask again for a
//      read after a timeout. Repeat a proposal only as BindsProposals allows.
//
// Thread-safety: thread-compatible; used on one thread, that of the consensus executor. Ownership: the
// LogView and the TraceSink are borrowed and must outlive the core. Errors: result codes for everything that
// can happen in operation. A driver that breaks these rules, or a broken invariant, ends the process
// (base/check.h).
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "base/random.h"
#include "raft/log_view.h"
#include "raft/types.h"

namespace kvd::raft {

class TraceSink;  // raft/trace.h

struct Config {
  NodeId id = kNoNode;

  // A follower that has heard no leader for this many ticks starts an election. To avoid split votes, each
  // member draws its timeout anew from [election_ticks, 2 * election_ticks - 1]. A leader that has had no
  // contact to a quorum for this many ticks steps down.
  //
  // Lower values replace a failed leader sooner. But if a slow disk or network can delay heartbeats for that
  // long, they also cause elections that nobody needs. etcd recommends 10 * heartbeat_ticks.
  int election_ticks = 10;
  // A leader sends heartbeats every so many ticks. Must be less than election_ticks. Lost appends and lost
  // confirmations of reads are repeated at this interval too.
  int heartbeat_ticks = 1;
  // A majority that has not heard its leader for this many ticks replaces it (raft/suspicion.h). 0: this member
  // waits for the election timeout, and so does its cluster. Otherwise it must be above 2 * heartbeat_ticks.
  int patience_ticks = 0;

  // Upper limit for the entries in one MsgApp, in bytes (EntryBytes). A single entry may exceed it. Smaller
  // messages lose less when one is dropped; larger ones cost less per entry.
  uint64_t max_message_bytes = 1 << 20;

  // How many MsgApps, and how many bytes of entries, the leader sends to a follower before it waits for an
  // acknowledgement. The last message may exceed the limit of bytes.
  //
  // The bytes limit the throughput to max_inflight_bytes per round trip: at 16 MiB and a round trip of 100
  // ms, 160 MiB/s. They also limit the memory that messages to a slow follower take.
  size_t max_inflight_messages = 512;
  uint64_t max_inflight_bytes = 16 << 20;

  // While a leader has this many bytes of payload uncommitted, it refuses proposals (kTooMuchUncommitted).
  // This limits the growth of the log when there is no quorum. A single proposal may exceed the limit.
  uint64_t max_uncommitted_bytes = 64 << 20;

  // While this many bytes of committed entries are handed out and not yet reported by OnApplied, no more are
  // handed out. This limits the memory of a state machine that is slower than the log.
  uint64_t max_apply_bytes = 64 << 20;
  // Upper limit for Ready::committed, in bytes. A single entry may exceed it.
  uint64_t max_committed_per_ready_bytes = 4 << 20;

  // Whether a follower forwards proposals to the leader. If not, it refuses them with kNotLeader.
  bool forward_proposals = true;

  // The state that was found on disk; empty for a new member. The entries are in the LogView.
  //
  // `applied` is the last entry that the state machine contains. It must lie between LogView::FirstIndex() -
  // 1 and LogView::LastIndex(). `conf_state` is the membership at `applied`. The commit index in hard_state
  // may be lower than `applied`, because it is not synced on its own.
  HardState hard_state = {};
  ConfState conf_state = {};
  Index applied = 0;
};

enum class ProposeResult : uint8_t {
  kOk,                    // appended, or forwarded to the leader, which may still drop it
  kNoLeader,              // no leader is known
  kNotLeader,             // this member is not the leader, and forward_proposals is off
  kTransferring,          // a leadership transfer is in progress
  kTooMuchUncommitted,    // see max_uncommitted_bytes; try again when entries have been committed
  kNotMember,             // this member has been removed
  kConfChangePending,     // an earlier change is not applied yet, or the configuration is joint
  kConfChangeImpossible,  // it would remove the last voter, or it cannot be read
};
std::string_view ProposeResultName(ProposeResult result);

enum class TransferResult : uint8_t {
  kStarted,  // or forwarded to the leader; SoftState shows the outcome
  kNoLeader,
  kNotMember,      // the target is not a voter
  kAlreadyLeader,  // the target is the leader
};

enum class StepResult : uint8_t {
  kOk,
  kIgnored,  // a message type that is local to a member, or a response from a node that is not a member
  // The following results mean that no correct member sends such a message to a correct member. The message
  // had no effect. The driver reports it, because a member, a disk or a proxy is probably faulty.
  kMalformed,     // no term, or entries that are not consecutive
  kSecondLeader,  // another member claims to be the leader of the term in which this one is the leader
  kLostEntries,   // the leader relies on entries that this member has acknowledged but does not have any more
};
std::string_view StepResultName(StepResult result);

// The acknowledgement of a Ready. The core fills it in (Ready::ack); the driver returns it unchanged.
struct Persisted {
  uint64_t number = 0;  // of the Ready
  // The last entry of the log as of that Ready.
  Term term = 0;
  Index last_index = 0;
  Index snapshot_index = 0;  // of the snapshot in that Ready; 0 if none
};

// Why a follower has begun to ask for an early election.
enum class SuspicionCause : uint8_t {
  kSilence,       // of the leader, for this member's patience
  kStop,          // RaftCore::ReportStopped
  kShorterLog,    // of another member that asks
  kLostElection,  // an early one
};
std::string_view SuspicionCauseName(SuspicionCause cause);

struct LeaderSuspected {
  NodeId leader = kNoNode;  // the last one that this member knew
  Term term = 0;
  SuspicionCause cause = SuspicionCause::kSilence;
  int silent_ticks = 0;
};

// A batch of effects. The order in which the driver handles them is described above.
struct Ready {
  uint64_t number = 0;                 // 1, 2, 3, ...
  std::optional<SoftState> soft = {};  // if it changed
  std::optional<HardState> hard = {};  // to write, if it changed
  // To write, before `append`: replaces the whole log. The log then continues after the snapshot's index.
  std::shared_ptr<const Snapshot> snapshot = {};
  // To write: replaces all entries from append[0].index on.
  std::vector<Entry> append = {};
  // Whether the write must be synced before it is acknowledged: the term, the vote or the log has changed.
  bool must_sync = false;
  std::vector<Message> send_now = {};
  std::vector<Message> send_after_persist = {};  // votes and acknowledgements of entries
  // To apply, in order. These entries are on this member's disk, and each is handed out once.
  std::vector<Entry> committed = {};
  std::vector<ReadState> reads = {};
  std::optional<LeaderSuspected> suspected = {};  // to report
  Persisted ack = {};
};

// What a leader knows about the log of another member.
enum class ProgressState : uint8_t {
  kProbe,      // the leader looks for the last common entry, one message at a time
  kReplicate,  // the leader sends entries without waiting for each acknowledgement
  kSnapshot,   // the leader waits until a snapshot has arrived
};

struct PeerStatus {
  NodeId id = kNoNode;
  Index match = 0;  // the last entry that the member has acknowledged
  Index next = 0;   // the next entry to send
  ProgressState state = ProgressState::kProbe;
  bool learner = false;
  bool recent_active = false;  // it has answered since the last check of the quorum
  bool paused = false;         // nothing is sent until it answers
  Index pending_snapshot = 0;  // kSnapshot: the index of the snapshot
  size_t inflight_messages = 0;
};

struct Status {
  NodeId id = kNoNode;
  SoftState soft = {};
  HardState hard = {};
  Index applied = 0;
  Index last_index = 0;
  NodeId transferee = kNoNode;  // the target of a leadership transfer in progress
  ConfState conf_state = {};
  std::vector<PeerStatus> peers = {};  // only if leader: every member, sorted by ID, with itself
};

class RaftCore {
 public:
  // `trace` may be null.
  RaftCore(const Config& config, const LogView* log, base::Random random, TraceSink* trace);
  ~RaftCore();
  RaftCore(const RaftCore&) = delete;
  RaftCore& operator=(const RaftCore&) = delete;

  // Call it at a fixed interval. Config counts time in ticks.
  void Tick();
  // Handles a message from another member.
  StepResult Step(Message m);
  // Appends all payloads in this order, or none. If the result is kOk, the payloads are moved from.
  [[nodiscard]] ProposeResult Propose(absl::Span<base::SharedBytes> payloads);
  // Whether Propose binds its payloads to the present term: they become entries of this term, or none at all. One
  // that is not among the committed entries before a later term is then lost, and may be proposed again. Otherwise,
  // and for a configuration change, a former leader may pass the proposal on to a later one at any time.
  bool BindsProposals() const;
  [[nodiscard]] ProposeResult ProposeConfChange(const ConfChange& change);
  [[nodiscard]] ProposeResult ProposeConfChange(const ConfChangeV2& change);
  // Starts a linearizable read. A later Ready contains a ReadState with this token and the index that must be
  // applied before the read is served. False if no leader is known.
  //
  // All reads that are started between two Readys share one exchange with a quorum. A new leader answers them
  // after it has committed an entry of its own term.
  [[nodiscard]] bool ReadIndex(std::string token);
  [[nodiscard]] TransferResult TransferLeadership(NodeId to);
  // Makes a follower act as if it had no leader, so that it can vote for another one at once.
  void ForgetLeader();
  // Starts an election now instead of at the timeout, if this member may be elected.
  void Campaign();
  // A reluctant member campaigns only if no other one has won for several election timeouts. It may have the only log
  // that can win.
  void SetReluctant(bool reluctant);
  // Reports that messages to this member are being lost.
  void ReportUnreachable(NodeId id);
  // Reports that the process of this member has ended. Its followers start an election now instead of at their
  // timeout. A wrong report changes no term while a majority still hears from the leader.
  void ReportStopped(NodeId id);
  // Reports that the transfer of a MsgSnap to this member has ended. `ok` is false if it failed.
  void ReportSnapshot(NodeId id, bool ok);

  // Acknowledges all Readys up to ack.number. `ack` is the Ready::ack of the last one.
  void OnPersisted(const Persisted& ack);
  // Reports that all entries up to `index` are applied. Those that were not handed out yet are skipped.
  // REQUIRES: index <= applicable().
  void OnApplied(Index index);
  // Sets the membership to which the change at `index` has led. Call it in the order of the log. It has no
  // effect if the core has received a snapshot behind `index`, since the membership of the snapshot is newer.
  void SetMembership(Index index, ConfState membership);

  bool HasReady() const;
  // REQUIRES: HasReady().
  Ready TakeReady();

  NodeId id() const;
  Role role() const;
  NodeId leader() const;      // kNoNode if none is known
  NodeId transferee() const;  // the target of this leader's transfer in progress; kNoNode if there is none
  // Whether this leader refuses a configuration change only until it has applied more: the entries of earlier
  // terms, or a change that is committed.
  bool ConfChangeAwaitsApply() const;
  // Whether a leader would drop a forwarded proposal because of Config::max_uncommitted_bytes.
  bool TooMuchUncommitted() const;
  // The silence of a leader that this member accepts at present, in ticks.
  int patience() const;
  Term term() const;
  Index commit() const;
  Index applied() const;
  Index applicable() const;  // the last entry that is committed, and on disk
  Index last_index() const;
  ConfState conf_state() const;
  Status GetStatus() const;

  struct Impl;  // raft/impl.h, internal to src/raft

 private:
  std::unique_ptr<Impl> impl_;
};

}  // namespace kvd::raft
