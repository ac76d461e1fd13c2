#include "server/member/compaction_facts.h"

#include <algorithm>
#include <vector>

#include "kvdpb/usage.pb.h"
#include "server/features/node_with_features.h"
#include "storage/store.h"

namespace kvd::server {

AutoCompactor::Facts CompactionFacts(NodeWithFeatures& node, bool is_embedded) {
  using Role = AutoCompactor::Facts::Role;
  const SharedSettings& shared_settings = node.shared_settings();
  AutoCompactor::Facts facts{.stated = shared_settings.Stated(),
                             .revision = node.store().current_revision(),
                             .compact_revision = node.store().compact_revision(),
                             .is_embedded = is_embedded};
  const bool is_ready = node.service().phase() != ServicePhase::kStarting &&
                        !node.own_membership().is_learner() && !shared_settings.AwaitsVoter();
  std::vector<kvdpb::Duties> voters = shared_settings.OfOthers();
  voters.push_back(shared_settings.Own());
  if (is_ready && node.replica().is_leader()) {
    facts.role = Role::kLeader;
  } else if (is_ready && node.replica().has_leader() &&
             std::ssize(voters) ==
                 std::ranges::count(node.cluster().View()->Members(), false, &Member::is_learner)) {
    // The leader may keep more for a voter that this member does not know.
    facts.role = Role::kFollower;
  }
  facts.compacts_for_space = facts.role == Role::kLeader;
  for (const kvdpb::Duties& voter : voters) {
    facts.clock_is_ahead |= base::Nanos(voters.back().wall_time()) - RevisionTimes::kClockTolerance >
                            base::Nanos(voter.wall_time());
    facts.compacts_for_space &= voter.compacts_for_space();
  }
  facts.history_fills_space = facts.compacts_for_space && node.space().has_no_space() &&
                              node.space().HistoryFillsSpace(shared_settings.LowestQuota().value_or(0));
  if (facts.role == Role::kLeader && facts.stated.is_set()) {
    const kvdpb::LimitsResponse all =
        node.limits().Report([](const WriteLimit& limit) { return limit.max_bytes > 0; });
    facts.is_limit_near = std::ranges::any_of(all.limits(), [&all](const kvdpb::LimitUse& use) {
      // Refusals begin one request before `history_counts`, and then keep the store from getting there.
      const double of_keys = static_cast<double>(use.bytes()) / static_cast<double>(use.max_bytes());
      return use.state() != kvdpb::LimitUse::OK && (all.history_counts() || use.fill() > of_keys);
    });
  }
  return facts;
}

}  // namespace kvd::server
