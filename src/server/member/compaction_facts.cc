#include "server/member/compaction_facts.h"

#include <algorithm>
#include <vector>

#include "server/node/duties.h"
#include "server/node/node.h"
#include "storage/store.h"

namespace kvd::server {

AutoCompactor::Facts CompactionFacts(Node& node) {
  using Role = AutoCompactor::Facts::Role;
  const Duties& duties = node.duties();
  AutoCompactor::Facts facts{.revision = node.store().current_revision(),
                             .compact_revision = node.store().compact_revision()};
  // A leader that tells nothing may have a longer retention.
  if (node.service().phase() != ServicePhase::kStarting && !node.own_membership().is_learner() &&
      duties.KnowsLeader() && !duties.AwaitsVoter())
    facts.role = node.replica().is_leader() ? Role::kLeader : Role::kFollower;
  std::vector<kvdpb::Duties> voters = duties.OfOthers();
  voters.push_back(duties.Own());
  bool compacts_for_space = facts.role == Role::kLeader && node.has_no_space();
  int64_t quota = 0;
  for (const kvdpb::Duties& voter : voters) {
    facts.keep_time = std::max(facts.keep_time, base::Nanos(voter.keep_time()));
    facts.keep_revisions = std::max<int64_t>(facts.keep_revisions, voter.keep_revisions());
    facts.clock_is_ahead |= base::Nanos(voters.back().wall_time()) - RevisionTimes::kClockTolerance >
                            base::Nanos(voter.wall_time());
    compacts_for_space &= voter.compacts_for_space();
    if (voter.quota() > 0 && (quota == 0 || voter.quota() < quota)) quota = voter.quota();
  }
  facts.history_fills_space =
      compacts_for_space && node.space().HistoryFillsSpace(static_cast<uint64_t>(quota));
  return facts;
}

}  // namespace kvd::server
