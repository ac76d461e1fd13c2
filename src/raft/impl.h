// The state of the consensus core. Internal to src/raft. All parts of the algorithm work on this one state;
// the member functions are grouped by the file that implements them.
//
// Thread-safety: thread-compatible.
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/random.h"
#include "raft/membership.h"
#include "raft/progress.h"
#include "raft/quorum.h"
#include "raft/raft_core.h"
#include "raft/raft_log.h"
#include "raft/suspicion.h"
#include "raft/trace.h"

namespace kvd::raft {

struct RaftCore::Impl {
  Impl(const Config& config, const LogView* view, base::Random random, TraceSink* trace);

  // --- raft_core.cc: time, dispatch, terms ---
  void Tick();
  StepResult Step(Message m);
  // Whether a correct member can have sent this message. All other functions rely on it.
  bool IsWellFormed(const Message& m) const;
  StepResult Refuse(const Message& m, StepResult why) const;
  // Handles the term of a message. False if the message needs no further handling.
  bool CheckTerm(const Message& m);
  StepResult StepLeader(Message& m);
  StepResult StepFollower(Message& m);
  StepResult StepCandidate(Message& m);
  void Send(Message m);
  template <class Event>
  void Trace(const Event& event) const {
    if (trace_ != nullptr) trace_->OnEvent(id_, event);
  }

  // --- election.cc ---
  void BecomeFollower(Term term, NodeId leader);
  void BecomePreCandidate();
  void BecomeCandidate();
  void BecomeLeader();
  void Reset(Term term);
  void SetRole(Role role, NodeId leader);
  bool Promotable() const;
  bool HasUnappliedConfChange() const;
  void Campaign(trace::CampaignKind kind);
  void RequestVotes(trace::CampaignKind kind);
  void SendVoteRequest(NodeId to, trace::CampaignKind kind);
  // Takes over the commit index in a rejected vote.
  void LearnCommit(const Message& m);
  void CountVote(NodeId from, bool granted, bool pre);
  void AnswerVoteRequest(const Message& m);
  bool IsQuorumActive();
  void CheckQuorum();
  void ForgetLeader();
  // Whether this member has heard its leader so recently that it ignores candidates.
  bool InLease() const { return leader_ != kNoNode && !suspicion_.Agrees(election_elapsed_); }

  // --- early_election.cc ---
  bool AsksEarly() const { return suspicion_.part() == Suspicion::Part::kAsks; }
  bool MayCampaignEarly() const;
  void Suspect(SuspicionCause cause);
  void AskEarly();
  void OnStopped(NodeId id);
  // Decides between this member and another one that asks for pre-votes. True if this member goes on; the request
  // then gets no answer.
  bool OutrankRival(const Message& request);

  // --- propose.cc ---
  ProposeResult Propose(absl::Span<base::SharedBytes> payloads);
  ProposeResult ProposeChange(EntryType type, std::string data);
  // Leader only: appends entries, of which type and data are set. If a configuration change is not allowed
  // now, an empty entry takes its place if `forwarded`, otherwise all entries are refused.
  ProposeResult AppendProposals(std::vector<Entry> entries, bool forwarded);
  // `bound_to`: the only term in which they may be appended; 0: any.
  ProposeResult ForwardProposals(std::vector<Entry> entries, Term bound_to = 0);
  bool BindsProposals() const { return role_ == Role::kLeader || (term_ != 0 && binding_term_ == term_); }
  ProposeResult Dropped(ProposeResult why) const;
  // Leader only: whether this configuration change may be appended now.
  ProposeResult CheckConfChange(const Entry& entry) const;
  void AppendOwn(std::vector<Entry> entries);

  // --- replication.cc ---
  void Flush();  // starts a read round and sends appends that are due
  void SendAppends(Progress& p);
  bool SendAppend(Progress& p);
  bool SendSnapshot(Progress& p);
  void BroadcastHeartbeat(const std::string& context);
  StepResult HandleAppend(Message& m);  // at a follower
  StepResult HandleHeartbeat(const Message& m);
  StepResult HandleAppendAnswer(const Message& m);  // at a leader
  void HandleHeartbeatAnswer(const Message& m);
  void MaybeCommit();
  void TraceAppended(Index first) const;  // reports entries from `first` to the last one as appended
  void Unreachable(NodeId id);
  void ChangeProgress(Progress& p, ProgressState to, Index snapshot_index = 0);
  Progress* Find(NodeId id);

  // --- snapshot.cc ---
  void HandleSnapshot(const Message& m);
  bool Restore(std::shared_ptr<const Snapshot> snapshot);
  void ReportSnapshot(NodeId id, bool ok);

  // --- read_index.cc ---
  struct PendingRead {
    NodeId from;
    std::string token;
    Term term = 0;  // of `from` when it sent the request; 0: unknown, or the leader's own read
  };
  struct ReadRound {
    uint64_t id;
    Index index;
    std::vector<PendingRead> reads = {};
    std::vector<NodeId> acks = {};
  };
  bool ReadIndex(std::string token);
  void HandleReadRequest(const Message& m);   // at a leader
  void HandleReadResponse(const Message& m);  // at a follower
  bool IsConfirmedByRequest(const PendingRead& read) const;
  void AnswerConfirmedRequests();
  void StartReadRound();
  // Sends a heartbeat to all members. It has the number of the last read round, in case earlier ones were
  // lost.
  void SendHeartbeats();
  void ConfirmReads(NodeId from, const std::string& context);
  void AnswerReads(Index index, std::vector<PendingRead> reads);
  bool CommittedInTerm() const;

  // --- reconfigure.cc ---
  void SetMembership(Index index, ConfState membership);
  void SwitchTo(ConfState conf);
  void MaybeLeaveJoint();
  void MaybeStepDown();

  // --- transfer.cc ---
  TransferResult TransferLeadership(NodeId to);
  TransferResult StartTransfer(NodeId to);
  void SendTimeoutNow(NodeId to);
  void AbortTransfer();

  // --- ready.cc ---
  bool HasReady();
  Ready TakeReady();
  void OnPersisted(const Persisted& ack);
  void OnApplied(Index index);
  HardState CurrentHardState() const { return {term_, vote_, log_.commit()}; }
  SoftState CurrentSoftState() const { return {leader_, role_}; }
  Status GetStatus() const;

  const Config config_;
  const NodeId id_;
  TraceSink* const trace_;
  base::Random random_;

  Term term_ = 0;
  NodeId vote_ = kNoNode;
  Role role_ = Role::kFollower;
  NodeId leader_ = kNoNode;
  RaftLog log_;
  ConfState conf_;
  Index restored_index_ = 0;     // of the last snapshot that has replaced the log
  std::vector<Progress> peers_;  // every member, sorted by ID; only a leader uses the progress

  int election_elapsed_ = 0;
  int heartbeat_elapsed_ = 0;
  bool reluctant_ = false;
  int election_timeout_ = 0;  // in ticks; drawn anew for each term
  Suspicion suspicion_;
  NodeId last_leader_ = kNoNode;  // until it answers a request for a vote or a pre-vote

  // Follower only: the index in the last answer to an accepted append of the present leader.
  Index acknowledged_ = 0;
  // Follower only: the commit index in the last heartbeat of the present leader. This member has acknowledged
  // the entries up to it, perhaps before a restart.
  Index relied_on_ = 0;
  // The last term whose leader has said that it takes bound proposals.
  Term binding_term_ = 0;

  // Candidate only, or a follower that asks for an early election.
  std::vector<std::pair<NodeId, bool>> votes_;
  // The vote for itself in this term, which counts once it is on disk. self_vote_ready_ is the number of the
  // Ready with that vote, 0 if it was in no Ready yet.
  Term self_vote_term_ = 0;
  uint64_t self_vote_ready_ = 0;

  // Leader only.
  uint64_t uncommitted_bytes_ = 0;
  Index pending_conf_index_ = 0;  // no configuration change is accepted before this entry is applied
  NodeId transferee_ = kNoNode;
  // If not 0, this leader is no voter any more and steps down when this entry is committed.
  Index leaving_index_ = 0;
  std::vector<PendingRead> new_reads_;  // not in a round yet
  std::deque<ReadRound> rounds_;
  uint64_t next_round_ = 0;

  // For the next Ready.
  std::vector<Message> send_now_;
  std::vector<Message> send_after_persist_;
  std::vector<ReadState> reads_;
  std::optional<LeaderSuspected> suspected_;
  uint64_t number_ = 0;
  // As of the last Ready.
  HardState last_hard_;
  SoftState last_soft_;
};

}  // namespace kvd::raft
