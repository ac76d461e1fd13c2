// This member's copy of the replicated state machine: the log on disk (LogWriter), the consensus core
// (RaftDriver), the applier, and the requests that wait for them.
//
//   Propose           -> log entry -> quorum -> applied here -> callback with the outcome
//   LinearizableRead  -> the quorum confirms the commit index -> applied here up to it -> callback
//
// Thread-safety: every method may be called from any thread unless it says otherwise. Callbacks run on one of
// the executors, or on the caller's thread if the answer is known at once; they must not block. Ownership:
// borrows the executors, the log, the state machine and the transport. The executors must have stopped before
// the replica is destroyed.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string_view>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "base/executor.h"
#include "base/thread_role.h"
#include "common/errors/error.h"
#include "raft/memory_log.h"
#include "raft/raft_core.h"
#include "server/auth/auth_store.h"
#include "server/config/settings.h"
#include "server/replica/applied_waiters.h"
#include "server/replica/applier.h"
#include "server/replica/log_writer.h"
#include "server/replica/proposal_table.h"
#include "server/replica/raft_driver.h"
#include "server/replica/raft_transport.h"
#include "server/replica/state_machine.h"
#include "server/requests/apply_outcome.h"
#include "server/requests/request_id.h"
#include "server/requests/request_view.h"
#include "server/requests/requester.h"
#include "server/requests/wire_codec.h"

namespace kvd::server {

class Replica {
 public:
  struct Executors {
    base::Executor& consensus;
    base::Executor& log;
    base::Executor& apply;
    base::Executor& background;
    base::Executor& reads;  // of the log on disk
  };
  struct Options {
    raft::Config core;
    RaftDriver::Options driver;  // its request_timeout holds for every request
    uint64_t seed = 0;           // of the election timeouts
    // Client requests are refused while proposals of more bytes wait for the core.
    uint64_t max_pending_bytes = 128 << 20;
    int apply_level = kNewestApplyLevel;
    Settings settings = {};
    bool halted = false;  // as in Applier::Parts
  };
  // How the rest of the member takes part. Called on the apply executor, except where noted.
  struct Hooks {
    // The leader, the role or the term changed. `new_leader`: another member leads than last time. Called on
    // the consensus executor.
    std::function<void(const RaftDriver::State& state, bool new_leader)> on_state_change;
    // The first entry of this term has taken effect. Called before waiting reads are answered.
    std::function<void(raft::Term term)> on_applied_term;
    // All entries up to this index have taken effect; `bytes` is the size of the new ones.
    std::function<void(raft::Index index, size_t bytes)> on_applied;
    // A request of this user has changed keys, as the given revision. Called before the store's observer.
    std::function<void(std::string_view user, int64_t revision)> on_user_write;
    // An entry has taken effect that changes the store of the v2 API on members of etcd 3.5. May be null.
    std::function<void(const raft::Entry&)> on_v2_entry;
    // As in Applier::Hooks. Both may be null.
    std::function<void(raft::Index index)> on_stride;
    std::function<void(uint64_t mark)> on_mark;
    // A member joined, left or changed its URLs.
    std::function<void()> on_membership;
    // This member was removed.
    std::function<void()> on_removed;
    // Replaces the state machine by a received snapshot. False if that failed: the process stops.
    std::function<bool(const raft::Snapshot&)> install_snapshot;
    // The log can no longer be written: the process must stop. Called on the log executor.
    std::function<void(const absl::Status&)> on_log_failure;
  };

  Replica(Options options, Executors executors, const StateMachine& machine, wal::Wal& wal,
          std::unique_ptr<raft::MemoryLog> log, RaftTransport& transport, Hooks hooks);
  ~Replica();

  void Start() { driver_.Start(); }
  // Fails every waiting request with kStopped, and every later one.
  void Stop();
  // Fails the requests that wait for the applier with kTimeout.
  void FailWaiting();
  bool stopped() const { return stopped_.load(std::memory_order_acquire); }

  // --- Requests. Errors besides those of applying one: kStopped and the kTimeout family. ---

  uint64_t NextId() { return ids_.Next(); }
  // Proposes a request of a client, and again if it is known to be lost with a leader. Errors: kRequestTooLarge;
  // kTooManyRequests while the state machine or the log is too far behind; kCanceled if the requester has left.
  void Propose(const RequestView& request, const Caller& caller, ApplyCallback done,
               Requester requester = {});
  // Proposes a request of this member itself. It is accepted however far the state machine is behind, since
  // such requests may be what helps. It is never repeated. For `only_in` see Proposal.
  void ProposeOwn(RequestField field, std::string_view request, std::optional<raft::Term> only_in,
                  ApplyCallback done);
  // Proposes a change of the membership, and again until the core accepts it: it does not while an earlier
  // change is not applied, while the leadership is being handed over, and without a leader. `check` is called
  // before each attempt, since the membership may have changed; an error ends the request.
  void ProposeConfChange(raft::ConfChange change, std::function<Error()> check, ApplyCallback done);
  // After this the store holds everything that was committed in the cluster when the call was made.
  void LinearizableRead(AppliedWaiters::Callback done);
  // Waits only for what this member knows to be committed.
  void AwaitKnownCommits(AppliedWaiters::Callback done);
  // As LinearizableRead, but for at most 100 ms, and without an error: for callers that can do without.
  void TryCatchUp(absl::AnyInvocable<void()> done);
  // Answers requests whose time is up. To be called several times a second.
  void ExpireRequests();

  // --- Leadership. ---

  // Errors: kNotLeader, kBadLeaderTransferee, kTimeoutLeaderTransfer.
  void MoveLeader(uint64_t target, absl::AnyInvocable<void(Error)> done);

  // --- Status. ---

  uint64_t member_id() const { return options_.core.id; }
  RaftDriver::State state() const { return driver_.state(); }
  bool has_leader() const { return driver_.leader() != raft::kNoNode; }
  bool is_leader() const { return driver_.is_leader(); }
  // Whether this member has connections to a majority of the voters, itself included.
  bool QuorumReachable() const;
  // When this member learned of the latest leader, on the monotonic clock.
  base::Nanos leader_elected() const { return base::Nanos(leader_elected_.load(std::memory_order_acquire)); }
  uint64_t leader_changes() const { return leader_changes_.load(std::memory_order_relaxed); }
  size_t requests_pending() const { return proposals_.size(); }
  const ProposalTable& proposals() const { return proposals_; }

  RaftDriver& driver() { return driver_; }
  const RaftDriver& driver() const { return driver_; }
  Applier& applier() { return applier_; }
  const Applier& applier() const { return applier_; }
  LogWriter& log_writer() { return writer_; }
  const LogWriter& log_writer() const { return writer_; }

 private:
  base::Nanos Now() const { return executors_.consensus.clock().Monotonic(); }
  base::Nanos RequestTimeout() const { return options_.driver.request_timeout; }
  base::Nanos ElectionTimeout() const { return options_.driver.tick * options_.core.election_ticks; }
  // Why a request was not answered in time.
  Error TimeoutError() const;

  // Sets the ID and the data of `proposal`.
  void Submit(RequestField field, std::string_view request, const Caller& caller, Proposal proposal,
              ApplyCallback done, Requester requester = {});
  void TryConfChange(raft::ConfChange change, std::function<Error()> check, base::Nanos deadline);
  void AwaitTransfer(uint64_t target, base::Nanos deadline, absl::AnyInvocable<void(Error)> done);
  void OnStateChange(const RaftDriver::State& state);
  void OnApplied(const Applier::Applied& applied);

  const Options options_;
  const Executors executors_;
  const Cluster& cluster_;
  const AuthStore& auth_;
  RaftTransport& transport_;
  const Hooks hooks_;

  RequestIdGenerator ids_;
  ProposalTable proposals_;
  AppliedWaiters waiters_;
  LogWriter writer_;
  Applier applier_;
  RaftDriver driver_;

  base::ThreadRole consensus_role_;
  raft::NodeId last_leader_ ABSL_GUARDED_BY(consensus_role_) = raft::kNoNode;
  std::atomic<int64_t> leader_elected_{0};  // monotonic nanoseconds
  std::atomic<uint64_t> leader_changes_{0};
  std::atomic<bool> stopped_{false};
};

}  // namespace kvd::server
