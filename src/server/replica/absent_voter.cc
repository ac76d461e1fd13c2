#include "server/replica/absent_voter.h"

#include <algorithm>
#include <cstdint>
#include <vector>

#include "absl/algorithm/container.h"
#include "base/log.h"
#include "raft/conf_change.h"
#include "raft/membership.h"

namespace kvd::server {
namespace {

constexpr uint64_t kTailPageBytes = uint64_t{1} << 20;

bool RemovesOrUpdates(const raft::ConfChange& change, raft::NodeId voter) {
  return change.node == voter && (change.type == raft::ConfChangeType::kRemoveNode ||
                                  change.type == raft::ConfChangeType::kUpdateNode);
}

}  // namespace

bool AbsentVoter::Update(const base::Clock& clock) {
  const raft::NodeId voter = expected_.load();
  if (voter == uncounted_) return false;
  CountAgain();
  if (voter == raft::kNoNode) {
    heard_at_.reset();
    return false;
  }
  if (heard_at_ && clock.Monotonic() - *heard_at_ < silence_) return false;
  raft::ConfState alone = core_.conf_state();
  const std::vector<raft::NodeId> both = {std::min(core_.id(), voter), std::max(core_.id(), voter)};
  if (alone.voters != both || raft::IsJoint(alone) || LogChangesOthersThan(voter)) return false;
  membership_ = alone;
  uncounted_ = voter;
  alone.voters = {core_.id()};
  alone.learners.push_back(voter);
  raft::Normalize(&alone);
  core_.SetMembership(core_.last_index() + 1, alone);
  KVD_LOG(
      kWarn,
      "the second voter has not started; this member commits writes alone until it has. If its peer URL is "
      "wrong, use `kvctl member update` or `kvctl member remove`",
      {"member-id", base::HexId(voter)});
  return true;
}

bool AbsentVoter::LogChangesOthersThan(raft::NodeId voter) const {
  raft::Index next =
      std::max<raft::Index>(std::max(membership_index_, core_.applied()) + 1, log_.FirstIndex());
  std::vector<raft::Entry> page;
  while (next <= log_.LastIndex()) {
    page.clear();
    log_.Entries(next, log_.LastIndex() + 1, kTailPageBytes, &page);
    for (const raft::Entry& entry : page) {
      if (entry.type == raft::EntryType::kNormal) continue;
      if (entry.type != raft::EntryType::kConfChange) return true;
      const std::optional<raft::ConfChange> change = raft::DecodeConfChange(entry.data.view());
      if (!change || !RemovesOrUpdates(*change, voter)) return true;
    }
    next += page.size();
  }
  return false;
}

void AbsentVoter::CountAgain() {
  if (uncounted_ == raft::kNoNode) return;
  uncounted_ = raft::kNoNode;
  core_.SetMembership(core_.last_index() + 1, membership_);
}

void AbsentVoter::OnMembership(raft::Index index) {
  membership_index_ = index;
  uncounted_ = raft::kNoNode;
}

bool AbsentVoter::OnMessage(const raft::Message& message, const base::Clock& clock) {
  const raft::NodeId voter = expected_.load();
  if (voter != raft::kNoNode && message.from == voter) heard_at_ = clock.Monotonic();
  if (uncounted_ == raft::kNoNode) return true;
  if (!raft::IsLearner(membership_, message.from)) {
    CountAgain();
    return true;
  }
  return message.type != raft::MessageType::kProp ||
         absl::c_all_of(message.entries,
                        [](const raft::Entry& entry) { return entry.type == raft::EntryType::kNormal; });
}

bool AbsentVoter::Allows(const raft::ConfChange& change) const {
  return uncounted_ == raft::kNoNode || RemovesOrUpdates(change, uncounted_);
}

}  // namespace kvd::server
