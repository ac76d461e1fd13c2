// Applies committed changes of the membership.
#include <algorithm>

#include "base/sites.h"
#include "raft/impl.h"

namespace kvd::raft {

using Impl = RaftCore::Impl;

void Impl::SetMembership(Index index, ConfState membership) {
  // The application may still be applying entries from before a snapshot that the core has taken.
  if (index > restored_index_) SwitchTo(std::move(membership));
}

void Impl::SwitchTo(ConfState conf) {
  conf_ = std::move(conf);
  if (trace_ != nullptr) Trace(trace::ConfChanged{conf_});

  std::vector<Progress> old = std::move(peers_);
  peers_.clear();
  for (NodeId id : Members(conf_)) {
    auto known = std::find_if(old.begin(), old.end(), [id](const Progress& p) { return p.id == id; });
    if (known != old.end()) {
      peers_.push_back(std::move(*known));
    } else {
      // A new member counts as active until the next check of the quorum, because nothing was sent to it yet.
      peers_.emplace_back(id, log_.LastIndex() + 1, config_.max_inflight_messages,
                          config_.max_inflight_bytes);
      peers_.back().recent_active = true;
      peers_.back().append_due = true;
    }
    peers_.back().learner = IsLearner(conf_, id);
  }
  if (role_ != Role::kLeader) return;

  if (!IsVoter(conf_, id_)) {
    // This leader was removed. Followers use the new configuration only when they know that it is committed.
    // If the leader stopped now, they might still need its vote, but would not get it, because its log is
    // longer. So it stays leader, without counting for the quorum and without accepting proposals, until one
    // more entry is committed. Members that have that entry know of the change.
    if (leaving_index_ == 0) {
      AbortTransfer();
      AppendOwn(std::vector<Entry>(1));
      leaving_index_ = log_.LastIndex();
    }
  }
  if (transferee_ != kNoNode && !IsVoter(conf_, transferee_)) AbortTransfer();
  // Entries and read rounds may already have the smaller quorum that the new configuration needs.
  MaybeCommit();
  if (!rounds_.empty()) SendHeartbeats();
}

void Impl::MaybeStepDown() {
  if (leaving_index_ == 0 || log_.commit() < leaving_index_) return;
  KVD_PROBE("raft/removed leader steps down");
  Trace(trace::SteppedDown{trace::StepDownReason::kRemoved, term_});
  auto best = std::max_element(peers_.begin(), peers_.end(), [this](const Progress& a, const Progress& b) {
    return (IsVoter(conf_, a.id) ? a.match : Index()) < (IsVoter(conf_, b.id) ? b.match : Index());
  });
  if (best->match >= leaving_index_) SendTimeoutNow(best->id);
  BecomeFollower(term_, kNoNode);
}

void Impl::MaybeLeaveJoint() {
  if (role_ != Role::kLeader || !conf_.auto_leave || transferee_ != kNoNode ||
      log_.applied() < pending_conf_index_)
    return;
  std::vector<Entry> entries(1);
  entries[0].type = EntryType::kConfChangeV2;
  // If it is refused because of a leadership transfer, the next leader proposes it.
  (void)AppendProposals(std::move(entries), /*forwarded=*/false);
}

}  // namespace kvd::raft
