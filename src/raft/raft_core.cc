#include "raft/raft_core.h"

#include <utility>

#include "base/check.h"
#include "base/mutant.h"
#include "base/sites.h"
#include "raft/conf_change.h"
#include "raft/impl.h"

namespace kvd::raft {

using Impl = RaftCore::Impl;

RaftCore::Impl::Impl(const Config& config, const LogView* view, base::Random random, TraceSink* trace)
    : config_(config),
      id_(config.id),
      trace_(trace),
      random_(random),
      log_(view, config.applied, std::max(config.hard_state.commit, config.applied)),
      suspicion_(config.patience_ticks, config.election_ticks) {
  KVD_CHECK(id_ != kNoNode, "a member has an ID");
  KVD_CHECK(config.heartbeat_ticks > 0 && config.election_ticks > config.heartbeat_ticks,
            "elections must be rarer than heartbeats");
  KVD_CHECK(config.patience_ticks == 0 || config.patience_ticks > 2 * config.heartbeat_ticks,
            "a follower that gets each heartbeat must not miss its leader");
  KVD_CHECK(config.max_inflight_messages > 0 && config.max_inflight_bytes > 0, "a window cannot be empty");
  term_ = config.hard_state.term;
  vote_ = config.hard_state.vote;
  last_hard_ = config.hard_state;
  ConfState conf = config.conf_state;
  Normalize(&conf);
  SwitchTo(std::move(conf));
  Reset(term_);
}

constexpr int kReluctantTimeouts = 3;

void Impl::Tick() {
  // An election begins when the candidate's vote is on disk. Otherwise a slow disk would restart it for ever.
  if (role_ == Role::kCandidate && self_vote_term_ == term_) return;
  ++election_elapsed_;
  suspicion_.Tick();
  if (role_ != Role::kLeader) {
    const bool due = election_elapsed_ >= election_timeout_ || KVD_BUGGIFY("raft/campaign early");
    if (due && reluctant_ &&
        (election_elapsed_ < election_timeout_ + kReluctantTimeouts * config_.election_ticks ||
         KVD_MUTANT("sick_member_never_campaigns"))) {
      ForgetLeader();
    } else if (due && Promotable()) {
      election_elapsed_ = 0;
      Campaign(trace::CampaignKind::kPreElection);
      return;
    }
    if (AsksEarly()) {
      AskEarly();
    } else if (suspicion_.Begins(election_elapsed_)) {
      Suspect(SuspicionCause::kSilence);
    }
    return;
  }
  ++heartbeat_elapsed_;
  if (election_elapsed_ >= config_.election_ticks) {
    election_elapsed_ = 0;
    CheckQuorum();
    if (role_ != Role::kLeader) return;
    // The target of a transfer has an election timeout to take over.
    AbortTransfer();
    MaybeLeaveJoint();
  }
  if (heartbeat_elapsed_ >= config_.heartbeat_ticks) {
    heartbeat_elapsed_ = 0;
    for (Progress& p : peers_) p.acked_since_beat = false;
    SendHeartbeats();
  }
}

namespace {
bool IsLocal(MessageType type) {
  switch (type) {
    case MessageType::kHup:
    case MessageType::kBeat:
    case MessageType::kUnreachable:
    case MessageType::kSnapStatus:
    case MessageType::kCheckQuorum:
    case MessageType::kStorageAppend:
    case MessageType::kStorageAppendResp:
    case MessageType::kStorageApply:
    case MessageType::kStorageApplyResp:
      return true;
    default:
      return false;
  }
}

bool IsVoteRequest(MessageType type) {
  return type == MessageType::kVote || type == MessageType::kPreVote;
}

// A transfer has the leader's consent. An early election has a majority of pre-votes and has raised a term, so a
// leader that has just returned would lose its place without a successor.
bool OverridesLeader(const Message& request) {
  return request.context == kTransferCampaign ||
         (request.context == kEarlyCampaign && request.type == MessageType::kVote);
}

// Sent only by the leader of the message's term.
bool IsFromLeader(MessageType type) {
  return type == MessageType::kApp || type == MessageType::kHeartbeat || type == MessageType::kSnap;
}

// A term near the end of the range would leave no terms for further elections. Terms grow by one with each
// election, so a large term that is far ahead of this member's can only be damage.
constexpr uint64_t kLargeTerm = uint64_t{1} << 63;
constexpr uint64_t kFarAhead = uint64_t{1} << 32;

bool AreConsecutive(const Message& m) {
  Index index = m.index;
  Term term = m.log_term;
  for (const Entry& e : m.entries) {
    if (e.index != ++index || e.term < term || e.term > m.term) return false;
    term = e.term;
  }
  return true;
}
}  // namespace

bool Impl::IsWellFormed(const Message& m) const {
  if (m.type == MessageType::kReadIndex) return m.term == 0;
  if (m.type == MessageType::kProp && m.term == 0) return true;
  if (m.term == 0 || (m.term >= kLargeTerm && m.term > term_ && m.term - term_ > kFarAhead)) return false;
  // The sender of MsgTransferLeader is the target, which can be this member.
  if (m.from == id_ && m.type != MessageType::kTransferLeader) return false;
  if (m.type == MessageType::kApp) return AreConsecutive(m);
  if (m.type == MessageType::kSnap && m.snapshot != nullptr) {
    const SnapshotMeta& meta = m.snapshot->meta;
    return meta.term != 0 && meta.term <= m.term && meta.index < kNoLimit / 2;
  }
  return true;
}

StepResult Impl::Refuse(const Message& m, StepResult why) const {
  Trace(trace::MessageRefused{m.from, m.type, m.term, why});
  return why;
}

StepResult Impl::Step(Message m) {
  if (IsLocal(m.type) || (m.to != kNoNode && m.to != id_)) return StepResult::kIgnored;
  if (!IsWellFormed(m)) return Refuse(m, StepResult::kMalformed);
  if (m.type == MessageType::kProp && KVD_MUTANT("old_proposal_accepted")) m.term = 0;
  if (m.term != 0 && m.term != term_ && !CheckTerm(m)) return StepResult::kOk;
  if (IsVoteRequest(m.type)) {
    if (!OutrankRival(m)) AnswerVoteRequest(m);
    return StepResult::kOk;
  }
  if (m.type == MessageType::kVoteResp || m.type == MessageType::kPreVoteResp) LearnCommit(m);
  // A pre-vote that was granted for the present term says nothing about the next one.
  if (m.type == MessageType::kPreVoteResp && !m.reject && m.term != term_ + 1) return StepResult::kIgnored;
  switch (role_) {
    case Role::kLeader:
      return StepLeader(m);
    case Role::kFollower:
      return StepFollower(m);
    case Role::kPreCandidate:
    case Role::kCandidate:
      return StepCandidate(m);
  }
  return StepResult::kIgnored;
}

bool Impl::CheckTerm(const Message& m) {
  if (m.term > term_) {
    if (IsVoteRequest(m.type) && !OverridesLeader(m) && InLease()) {
      // There is a leader. The candidate is cut off from it, or has been removed from the cluster.
      KVD_PROBE("raft/vote ignored while a leader is active");
      Trace(trace::VoteCast{m.type == MessageType::kPreVote, m.from, m.term,
                            trace::VoteVerdict::kIgnoredInLease});
      return false;
    }
    // A pre-vote and its positive answer name a future term, which this member must not enter yet.
    if (m.type == MessageType::kPreVote) return true;
    if (m.type == MessageType::kPreVoteResp && !m.reject) return true;
    if (role_ == Role::kLeader) {
      Trace(trace::SteppedDown{trace::StepDownReason::kHigherTerm, term_});
      if (transferee_ == kNoNode) suspicion_.OnDeposed();
    }
    if (m.type == MessageType::kVote && m.context == kEarlyCampaign) suspicion_.OnEarlyElection();
    BecomeFollower(m.term, IsFromLeader(m.type) ? m.from : kNoNode);
    return true;
  }
  if (m.type == MessageType::kApp || m.type == MessageType::kHeartbeat) {
    KVD_PROBE("raft/message of an earlier leader");
    suspicion_.OnFormerLeaderHeard();
    // This member was cut off and has raised its term. The leader ignores its vote requests, because it still
    // has followers. An answer with the higher term makes the leader step down, so that this member can
    // rejoin.
    Send({.type = MessageType::kAppResp, .to = m.from});
  } else if (m.type == MessageType::kPreVote) {
    AnswerVoteRequest(m);
  } else if (m.type == MessageType::kProp) {
    KVD_PROBE("raft/proposal of an earlier term dropped");
  }
  return false;
}

StepResult Impl::StepLeader(Message& m) {
  switch (m.type) {
    case MessageType::kProp:
      (void)AppendProposals(std::move(m.entries), /*forwarded=*/true);
      return StepResult::kOk;
    case MessageType::kReadIndex:
      HandleReadRequest(m);
      return StepResult::kOk;
    case MessageType::kTransferLeader:
      (void)StartTransfer(m.from);
      return StepResult::kOk;
    case MessageType::kAppResp:
    case MessageType::kHeartbeatResp:
      if (Find(m.from) == nullptr) return StepResult::kIgnored;
      if (m.type == MessageType::kAppResp) return HandleAppendAnswer(m);
      HandleHeartbeatAnswer(m);
      return StepResult::kOk;
    default:
      // A second leader of this term means that a voter has voted twice, or that the message is forged. This
      // member was elected by a quorum, so it stays leader.
      return IsFromLeader(m.type) ? Refuse(m, StepResult::kSecondLeader) : StepResult::kIgnored;
  }
}

StepResult Impl::StepFollower(Message& m) {
  switch (m.type) {
    case MessageType::kApp:
    case MessageType::kHeartbeat:
    case MessageType::kSnap:
      suspicion_.OnLeaderHeard(leader_ == m.from ? election_elapsed_ : 0);
      if (m.type == MessageType::kHeartbeat)
        suspicion_.OnConsent(m.reject_hint != 0 || KVD_MUTANT("suspected_without_consent"));
      election_elapsed_ = 0;
      SetRole(Role::kFollower, m.from);
      if (m.vote == m.from && !KVD_BUGGIFY("raft/leader seems to be older")) binding_term_ = term_;
      if (m.type == MessageType::kHeartbeat) return HandleHeartbeat(m);
      if (m.type == MessageType::kApp) return HandleAppend(m);
      HandleSnapshot(m);
      return StepResult::kOk;
    case MessageType::kPreVoteResp:
      if (!AsksEarly()) return StepResult::kIgnored;
      // Refusals end nothing: the next tick asks again.
      if (!m.reject) CountVote(m.from, /*granted=*/true, /*pre=*/true);
      return StepResult::kOk;
    case MessageType::kProp:
      // A bound one was sent to this member as the leader of its term.
      if (m.term == 0) (void)ForwardProposals(std::move(m.entries));
      return StepResult::kOk;
    case MessageType::kTransferLeader:
    case MessageType::kReadIndex:
      if (leader_ == kNoNode) return StepResult::kOk;
      m.to = leader_;
      Send(std::move(m));
      return StepResult::kOk;
    case MessageType::kReadIndexResp:
      HandleReadResponse(m);
      return StepResult::kOk;
    case MessageType::kTimeoutNow:
      // The leader hands over to this member, so no pre-vote is needed.
      Campaign(trace::CampaignKind::kTransfer);
      return StepResult::kOk;
    case MessageType::kForgetLeader:
      ForgetLeader();
      return StepResult::kOk;
    default:
      return StepResult::kIgnored;
  }
}

StepResult Impl::StepCandidate(Message& m) {
  if (IsFromLeader(m.type)) {
    BecomeFollower(m.term, m.from);
    return StepFollower(m);
  }
  const bool pre = role_ == Role::kPreCandidate;
  if (m.type == (pre ? MessageType::kPreVoteResp : MessageType::kVoteResp)) {
    CountVote(m.from, !m.reject, pre);
    return StepResult::kOk;
  }
  return m.type == MessageType::kProp ? StepResult::kOk : StepResult::kIgnored;
}

void Impl::Send(Message m) {
  if (m.from == kNoNode) m.from = id_;
  switch (m.type) {
    case MessageType::kProp:
      break;
    case MessageType::kReadIndex:
      m.term = 0;
      break;
    case MessageType::kApp:
    case MessageType::kHeartbeat:
      m.term = term_;
      m.vote = id_;
      break;
    case MessageType::kVote:
    case MessageType::kVoteResp:
    case MessageType::kPreVote:
    case MessageType::kPreVoteResp:
      KVD_CHECK(m.term != 0, "a vote is about a term");
      break;
    default:
      m.term = term_;
  }
  switch (m.type) {
    case MessageType::kAppResp:
      // An acknowledgement covers all earlier entries, so the last one is enough.
      if (!m.reject && !send_after_persist_.empty()) {
        Message& last = send_after_persist_.back();
        if (last.type == MessageType::kAppResp && !last.reject && last.to == m.to && last.term == m.term) {
          last.index = std::max(last.index, m.index);
          return;
        }
      }
      send_after_persist_.push_back(std::move(m));
      return;
    // A vote request must wait too. It implies the candidate's vote for itself, and names its last entry. If
    // a crash took one of them, a late answer could still elect the member in that term.
    case MessageType::kVote:
    case MessageType::kVoteResp:
    case MessageType::kPreVoteResp:
      send_after_persist_.push_back(std::move(m));
      return;
    default:
      send_now_.push_back(std::move(m));
  }
}

// --- The public interface. ---

RaftCore::RaftCore(const Config& config, const LogView* log, base::Random random, TraceSink* trace)
    : impl_(std::make_unique<Impl>(config, log, random, trace)) {}
RaftCore::~RaftCore() = default;

void RaftCore::Tick() {
  impl_->Tick();
}
StepResult RaftCore::Step(Message m) {
  return impl_->Step(std::move(m));
}
ProposeResult RaftCore::Propose(absl::Span<base::SharedBytes> payloads) {
  return impl_->Propose(payloads);
}
bool RaftCore::BindsProposals() const {
  return impl_->BindsProposals();
}
ProposeResult RaftCore::ProposeConfChange(const ConfChange& change) {
  return impl_->ProposeChange(EntryType::kConfChange, EncodeConfChange(change));
}
ProposeResult RaftCore::ProposeConfChange(const ConfChangeV2& change) {
  return impl_->ProposeChange(EntryType::kConfChangeV2, EncodeConfChange(change));
}
bool RaftCore::ReadIndex(std::string token) {
  return impl_->ReadIndex(std::move(token));
}
TransferResult RaftCore::TransferLeadership(NodeId to) {
  return impl_->TransferLeadership(to);
}
void RaftCore::ForgetLeader() {
  impl_->ForgetLeader();
}
void RaftCore::Campaign() {
  impl_->Campaign(trace::CampaignKind::kPreElection);
}
void RaftCore::ReportUnreachable(NodeId id) {
  impl_->Unreachable(id);
}
void RaftCore::ReportStopped(NodeId id) {
  impl_->OnStopped(id);
}
void RaftCore::ReportSnapshot(NodeId id, bool ok) {
  impl_->ReportSnapshot(id, ok);
}
void RaftCore::SetReluctant(bool reluctant) {
  impl_->reluctant_ = reluctant;
}

void RaftCore::OnPersisted(const Persisted& ack) {
  impl_->OnPersisted(ack);
}
void RaftCore::OnApplied(Index index) {
  impl_->OnApplied(index);
}
void RaftCore::SetMembership(Index index, ConfState membership) {
  impl_->SetMembership(index, std::move(membership));
}
bool RaftCore::HasReady() const {
  return impl_->HasReady();
}
Ready RaftCore::TakeReady() {
  return impl_->TakeReady();
}

NodeId RaftCore::id() const {
  return impl_->id_;
}
Role RaftCore::role() const {
  return impl_->role_;
}
NodeId RaftCore::leader() const {
  return impl_->leader_;
}
bool RaftCore::ConfChangeAwaitsApply() const {
  const Index pending = impl_->pending_conf_index_;
  if (role() != Role::kLeader || pending <= applied()) return false;
  return pending <= commit() || !impl_->log_.Matches(pending, term());
}
NodeId RaftCore::transferee() const {
  return impl_->transferee_;
}
int RaftCore::patience() const {
  return impl_->suspicion_.patience();
}
Term RaftCore::term() const {
  return impl_->term_;
}
Index RaftCore::commit() const {
  return impl_->log_.commit();
}
Index RaftCore::applied() const {
  return impl_->log_.applied();
}
bool RaftCore::TooMuchUncommitted() const {
  return impl_->uncommitted_bytes_ > impl_->config_.max_uncommitted_bytes;
}
Index RaftCore::applicable() const {
  return impl_->log_.SnapshotPending() ? applied() : std::min(commit(), impl_->log_.StableIndex());
}
Index RaftCore::last_index() const {
  return impl_->log_.LastIndex();
}
ConfState RaftCore::conf_state() const {
  return impl_->conf_;
}
Status RaftCore::GetStatus() const {
  return impl_->GetStatus();
}

}  // namespace kvd::raft
