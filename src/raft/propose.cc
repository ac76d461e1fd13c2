// Proposals: limits, the rules for configuration changes, and forwarding to the leader.
#include <algorithm>

#include "base/check.h"
#include "base/mutant.h"
#include "base/sites.h"
#include "raft/conf_change.h"
#include "raft/impl.h"

namespace kvd::raft {

using Impl = RaftCore::Impl;

ProposeResult Impl::Dropped(ProposeResult why) const {
  Trace(trace::ProposalDropped{why});
  return why;
}

ProposeResult Impl::Propose(absl::Span<base::SharedBytes> payloads) {
  KVD_CHECK(!payloads.empty(), "a proposal has entries");
  if (role_ != Role::kLeader && (leader_ == kNoNode || !config_.forward_proposals))
    return ForwardProposals({});
  std::vector<Entry> entries(payloads.size());
  for (size_t i = 0; i < payloads.size(); ++i) entries[i].data = payloads[i];
  const ProposeResult result = role_ == Role::kLeader
                                   ? AppendProposals(std::move(entries), false)
                                   : ForwardProposals(std::move(entries), BindsProposals() ? term_ : Term());
  if (result == ProposeResult::kOk) {
    for (base::SharedBytes& payload : payloads) payload = base::SharedBytes();
  }
  return result;
}

ProposeResult Impl::ProposeChange(EntryType type, std::string data) {
  std::vector<Entry> entries(1);
  entries[0].type = type;
  entries[0].data = base::SharedBytes(std::move(data));
  if (role_ == Role::kLeader) return AppendProposals(std::move(entries), /*forwarded=*/false);
  return ForwardProposals(std::move(entries));
}

// The leader may run etcd by the time that the message arrives. etcd drops a proposal with an earlier `term`,
// but would pass one on that names its term in another field (docs/decisions/0055-a-proposal-is-good-for-one-term.md).
ProposeResult Impl::ForwardProposals(std::vector<Entry> entries, Term bound_to) {
  if (leader_ == kNoNode) return Dropped(ProposeResult::kNoLeader);
  if (!config_.forward_proposals) return Dropped(ProposeResult::kNotLeader);
  Send({.type = MessageType::kProp, .to = leader_, .term = bound_to, .entries = std::move(entries)});
  return ProposeResult::kOk;
}

ProposeResult Impl::CheckConfChange(const Entry& entry) const {
  std::optional<ConfChangeV2> change = ConfChangeOf(entry);
  if (!change.has_value()) return ProposeResult::kConfChangeImpossible;
  if (KVD_MUTANT("two_conf_changes_in_flight")) return ProposeResult::kOk;
  // Only one change at a time. In a joint configuration the only possible change is to leave it.
  if (pending_conf_index_ > log_.applied() || IsJoint(conf_) != change->changes.empty()) {
    return ProposeResult::kConfChangePending;
  }
  // An etcd member panics when it applies a change that leaves no voter, so such a change must not be
  // appended.
  return Change(conf_, *change).ok() ? ProposeResult::kOk : ProposeResult::kConfChangeImpossible;
}

ProposeResult Impl::AppendProposals(std::vector<Entry> entries, bool forwarded) {
  if (entries.empty()) return ProposeResult::kOk;
  if (!IsMember(conf_, id_) || leaving_index_ != 0) return Dropped(ProposeResult::kNotMember);
  if (transferee_ != kNoNode) return Dropped(ProposeResult::kTransferring);

  uint64_t bytes = 0;
  Index pending = 0;
  for (size_t i = 0; i < entries.size(); ++i) {
    Entry& e = entries[i];
    if (e.type != EntryType::kNormal) {
      const ProposeResult verdict = pending == 0 ? CheckConfChange(e) : ProposeResult::kConfChangePending;
      if (verdict == ProposeResult::kOk) {
        pending = log_.LastIndex() + i + 1;
      } else if (forwarded) {
        KVD_PROBE("raft/second configuration change replaced");
        Trace(trace::ConfChangeRefused{log_.LastIndex() + i + 1});
        e = Entry();
      } else {
        KVD_PROBE("raft/second configuration change refused");
        Trace(trace::ConfChangeRefused{0});
        return Dropped(verdict);
      }
    }
    bytes += e.data.size();
  }
  // A proposal that is larger than the limit is accepted if nothing else is uncommitted. Empty entries are
  // always accepted, because a leader needs them to start its term and to leave a joint configuration.
  // A forwarded one may pass the limit, so that the leader's own cannot keep it waiting.
  if (bytes > 0 && uncommitted_bytes_ > 0 &&
      uncommitted_bytes_ + (forwarded ? 0 : bytes) > config_.max_uncommitted_bytes) {
    KVD_PROBE("raft/too much uncommitted");
    return Dropped(ProposeResult::kTooMuchUncommitted);
  }
  uncommitted_bytes_ += bytes;
  if (pending != 0) pending_conf_index_ = pending;
  AppendOwn(std::move(entries));
  return ProposeResult::kOk;
}

void Impl::AppendOwn(std::vector<Entry> entries) {
  const Index first = log_.LastIndex() + 1;
  Index next = first;
  for (Entry& e : entries) {
    e.term = term_;
    e.index = next++;
    log_.Append(std::move(e));
  }
  TraceAppended(first);
  if (KVD_MUTANT("leader_counts_unsynced") && role_ == Role::kLeader) {
    Find(id_)->AckedUpTo(log_.LastIndex());
    MaybeCommit();
  }
}

}  // namespace kvd::raft
