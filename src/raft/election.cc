// Elections: roles, pre-votes, votes, and the leader's check of its quorum.
#include <algorithm>

#include "base/check.h"
#include "base/mutant.h"
#include "base/sites.h"
#include "raft/impl.h"

namespace kvd::raft {

using Impl = RaftCore::Impl;

namespace {
bool AsksForPreVotes(trace::CampaignKind kind) {
  return kind == trace::CampaignKind::kPreElection || kind == trace::CampaignKind::kEarlyPreElection;
}

std::string_view ContextOf(trace::CampaignKind kind) {
  if (kind == trace::CampaignKind::kTransfer) return kTransferCampaign;
  const bool early =
      kind == trace::CampaignKind::kEarlyPreElection || kind == trace::CampaignKind::kEarlyElection;
  return early ? kEarlyCampaign : "";
}
}  // namespace

void Impl::SetRole(Role role, NodeId leader) {
  if (role != role_) {
    trace::RoleChanged event{role_, role, term_, leader};
    role_ = role;
    Trace(event);
  }
  if (leader != leader_) {
    trace::LeaderChanged event{leader_, leader, term_};
    leader_ = leader;
    if (leader != kNoNode) last_leader_ = leader;
    Trace(event);
  }
}

void Impl::Reset(Term term) {
  if (term != term_) {
    term_ = term;
    vote_ = kNoNode;
  }
  election_elapsed_ = 0;
  heartbeat_elapsed_ = 0;
  const auto ticks = static_cast<uint64_t>(config_.election_ticks);
  election_timeout_ = static_cast<int>(ticks + random_.Below(ticks));
  suspicion_.Reset();
  acknowledged_ = 0;
  relied_on_ = 0;
  votes_.clear();
  transferee_ = kNoNode;
  uncommitted_bytes_ = 0;
  pending_conf_index_ = 0;
  leaving_index_ = 0;
  new_reads_.clear();
  rounds_.clear();
  for (Progress& p : peers_) {
    const bool learner = p.learner;
    p = Progress(p.id, log_.LastIndex() + 1, config_.max_inflight_messages, config_.max_inflight_bytes);
    p.learner = learner;
  }
}

void Impl::BecomeFollower(Term term, NodeId leader) {
  AbortTransfer();
  Reset(term);
  SetRole(Role::kFollower, leader);
}

void Impl::BecomePreCandidate() {
  // The term and the vote stay as they are, so a member that cannot win does not disturb the others.
  votes_.clear();
  suspicion_.Reset();
  SetRole(Role::kPreCandidate, kNoNode);
}

void Impl::BecomeCandidate() {
  Reset(term_ + 1);
  vote_ = id_;
  SetRole(Role::kCandidate, kNoNode);
}

void Impl::BecomeLeader() {
  KVD_CHECK(role_ == Role::kCandidate, "only a candidate is elected");
  Reset(term_);
  SetRole(Role::kLeader, id_);
  // An entry that is not applied yet can be a configuration change. Searching for one would save little.
  pending_conf_index_ = log_.LastIndex();
  Progress* self = Find(id_);
  self->BecomeReplicate();
  self->recent_active = true;
  self->match = log_.StableIndex();
  self->next = self->match + 1;
  // A leader commits entries of earlier terms only together with one of its own term, so it appends one at
  // once.
  AppendOwn(std::vector<Entry>(1));
}

bool Impl::Promotable() const {
  return IsVoter(conf_, id_) && !log_.SnapshotPending();
}

bool Impl::HasUnappliedConfChange() const {
  std::vector<Entry> page;
  Index next = std::max<Index>(log_.applied() + 1, log_.FirstIndex());
  while (next <= log_.commit()) {
    page.clear();
    log_.Entries(next, log_.commit() + 1, config_.max_committed_per_ready_bytes, &page);
    for (const Entry& e : page) {
      if (e.type != EntryType::kNormal) return true;
    }
    next += page.size();
  }
  return false;
}

void Impl::Campaign(trace::CampaignKind kind) {
  using trace::CampaignRefusal;
  if (role_ == Role::kLeader) {
    Trace(trace::CampaignRefused{CampaignRefusal::kLeader, term_});
  } else if (!Promotable()) {
    Trace(trace::CampaignRefused{CampaignRefusal::kNotPromotable, term_});
  } else if (HasUnappliedConfChange()) {
    // This member may not know all current voters yet.
    KVD_PROBE("raft/no campaign before a change is applied");
    Trace(trace::CampaignRefused{CampaignRefusal::kUnappliedConfChange, term_});
  } else {
    RequestVotes(kind);
  }
}

void Impl::RequestVotes(trace::CampaignKind kind) {
  const bool pre = AsksForPreVotes(kind);
  if (kind == trace::CampaignKind::kEarlyPreElection) {
    votes_.clear();  // it stays a follower, and keeps its leader
  } else if (pre) {
    BecomePreCandidate();
  } else {
    BecomeCandidate();
  }
  if (kind == trace::CampaignKind::kEarlyElection) {
    suspicion_.Take(Suspicion::Part::kCampaigns);
    suspicion_.OnEarlyElection();
  }
  Trace(trace::Campaigned{kind, pre ? term_ + 1 : term_, log_.LastTerm(), log_.LastIndex()});
  for (const Progress& p : peers_) {
    if (p.id != id_ && IsVoter(conf_, p.id)) SendVoteRequest(p.id, kind);
  }
  if (pre) {
    CountVote(id_, true, true);  // a pre-vote need not be on disk
  } else {
    self_vote_term_ = term_;
    self_vote_ready_ = 0;
  }
}

void Impl::SendVoteRequest(NodeId to, trace::CampaignKind kind) {
  const bool pre = AsksForPreVotes(kind);
  Send({.type = pre ? MessageType::kPreVote : MessageType::kVote,
        .to = to,
        .term = pre ? term_ + 1 : term_,
        .log_term = log_.LastTerm(),
        .index = log_.LastIndex(),
        .context = std::string(ContextOf(kind))});
}

void Impl::CountVote(NodeId from, bool granted, bool pre) {
  Trace(trace::VoteCounted{pre, from, granted});
  auto same = [from](const auto& v) { return v.first == from; };
  if (std::none_of(votes_.begin(), votes_.end(), same)) votes_.emplace_back(from, granted);
  if (from == last_leader_) last_leader_ = kNoNode;
  const bool early = suspicion_.part() == Suspicion::Part::kCampaigns;
  auto answer = [this, early](NodeId id) -> std::optional<bool> {
    for (const auto& [voter, vote] : votes_) {
      if (voter == id) return vote;
    }
    // Otherwise split votes would wait for the failed leader, until the election timeout.
    if (early && id == last_leader_) return false;
    if (AsksEarly() && id == leader_ && KVD_MUTANT("silence_counts_as_pre_vote")) return true;
    return std::nullopt;
  };
  switch (JointVoteOf(conf_, answer)) {
    case VoteResult::kPending:
      return;
    case VoteResult::kLost:
      BecomeFollower(term_, kNoNode);
      if (early) Suspect(SuspicionCause::kLostElection);
      return;
    case VoteResult::kWon:
      if (!pre) {
        BecomeLeader();
      } else if (!AsksEarly()) {
        RequestVotes(trace::CampaignKind::kElection);
      } else if (MayCampaignEarly()) {  // a refused pre-vote may have revealed a change of the members
        KVD_PROBE("raft/early election");
        RequestVotes(trace::CampaignKind::kEarlyElection);
      }
  }
}

// After a configuration change, a voter that does not know that the change is committed may still ask a
// removed member for its vote. If the removed member has the longer log, it must refuse. Its refusal contains
// its commit index, from which the candidate learns that the change is committed.
void Impl::LearnCommit(const Message& m) {
  if (role_ == Role::kLeader || !m.reject || m.commit <= log_.commit() || !log_.Matches(m.commit, m.log_term))
    return;
  KVD_PROBE("raft/commit learned from a refused vote");
  log_.CommitTo(m.commit);
  Trace(trace::CommitAdvanced{m.commit, term_});
  if (role_ != Role::kFollower && HasUnappliedConfChange()) BecomeFollower(term_, kNoNode);
}

void Impl::AnswerVoteRequest(const Message& m) {
  const bool pre = m.type == MessageType::kPreVote;
  // The vote is free if this member has voted for the same candidate already, or if it has not voted and
  // knows no leader. A pre-vote for a future term is always free. A learner votes too, because it may be a
  // voter in the candidate's newer configuration.
  const bool free = vote_ == m.from || (vote_ == kNoNode && leader_ == kNoNode) || (pre && m.term > term_);
  const bool granted =
      m.term >= term_ && free && (log_.IsUpToDate(m.index, m.log_term) || KVD_MUTANT("vote_for_short_log"));
  Trace(trace::VoteCast{pre, m.from, m.term,
                        granted ? trace::VoteVerdict::kGranted : trace::VoteVerdict::kRejected});
  // A granted vote has the candidate's term; a refusal has this member's term.
  Message answer{.type = pre ? MessageType::kPreVoteResp : MessageType::kVoteResp,
                 .reject = !granted,
                 .to = m.from,
                 .term = granted ? m.term : term_};
  if (!granted) {
    answer.commit = log_.commit();
    answer.log_term = log_.TermAt(log_.commit()).value_or(0);
  }
  Send(std::move(answer));
  if (granted && !pre) {
    election_elapsed_ = 0;
    vote_ = m.from;
  }
  if (role_ != Role::kFollower || !pre || m.term <= term_) return;
  if (granted) {
    suspicion_.Take(Suspicion::Part::kSupports);
  } else if (m.context == kEarlyCampaign && suspicion_.part() == Suspicion::Part::kNone) {
    Suspect(SuspicionCause::kShorterLog);
  }
}

// Whether a quorum has answered this leader since the last check.
bool Impl::IsQuorumActive() {
  auto active = [this](NodeId id) -> std::optional<bool> {
    const Progress* p = Find(id);
    return id == id_ || (p != nullptr && p->recent_active);
  };
  return JointVoteOf(conf_, active) == VoteResult::kWon;
}

void Impl::CheckQuorum() {
  if (!IsQuorumActive()) {
    KVD_PROBE("raft/leader without a quorum steps down");
    Trace(trace::SteppedDown{trace::StepDownReason::kNoQuorum, term_});
    BecomeFollower(term_, kNoNode);
    return;
  }
  for (Progress& p : peers_) {
    if (p.id == id_) continue;
    p.returns = p.returns || (!p.recent_active && p.state != ProgressState::kSnapshot);
    p.recent_active = false;
  }
}

void Impl::ForgetLeader() {
  if (role_ != Role::kFollower || leader_ == kNoNode) return;
  Trace(trace::LeaderForgotten{leader_});
  SetRole(Role::kFollower, kNoNode);
}

}  // namespace kvd::raft
