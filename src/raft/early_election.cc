// Early elections: a follower that takes its leader for failed asks for pre-votes before its election timeout
// (docs/decisions/0020-early-election.md). The election timer keeps running, so an early election that gets no answers
// does not delay the regular one, which ends it.
#include "base/sites.h"
#include "raft/impl.h"

namespace kvd::raft {

using Impl = RaftCore::Impl;

bool Impl::MayCampaignEarly() const {
  return !reluctant_ && Promotable() && !HasUnappliedConfChange();
}

void Impl::Suspect(SuspicionCause cause) {
  if (!MayCampaignEarly()) return;
  if (cause == SuspicionCause::kSilence) KVD_PROBE("raft/silent leader suspected");
  if (cause == SuspicionCause::kLostElection) KVD_PROBE("raft/early election repeated");
  suspicion_.Take(Suspicion::Part::kAsks);
  suspected_ = {.leader = last_leader_, .term = term_, .cause = cause, .silent_ticks = election_elapsed_};
  Trace(*suspected_);
  RequestVotes(trace::CampaignKind::kEarlyPreElection);
}

// Each round counts its own pre-votes, so that the majority misses the leader at the same time.
void Impl::AskEarly() {
  if (MayCampaignEarly()) {
    RequestVotes(trace::CampaignKind::kEarlyPreElection);
  } else {
    suspicion_.Take(Suspicion::Part::kNone);
  }
}

void Impl::OnStopped(NodeId id) {
  if (role_ != Role::kFollower || leader_ != id) return;
  ForgetLeader();
  if (suspicion_.part() == Suspicion::Part::kNone) Suspect(SuspicionCause::kStop);
}

// All followers begin to ask at about the same time, and would split the votes. So only the member with the longest
// log goes on. Among equal logs, the lowest ID decides.
bool Impl::OutrankRival(const Message& request) {
  if (!AsksEarly() || request.type != MessageType::kPreVote || request.term != term_ + 1) return false;
  const bool equal_logs = request.index == log_.LastIndex() && request.log_term == log_.LastTerm();
  if (equal_logs ? request.from < id_ : log_.IsUpToDate(request.index, request.log_term)) return false;
  // The rival has ignored the last request if it did not miss the leader yet.
  SendVoteRequest(request.from, trace::CampaignKind::kEarlyPreElection);
  return true;
}

}  // namespace kvd::raft
