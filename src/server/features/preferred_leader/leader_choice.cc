#include "server/features/preferred_leader/leader_choice.h"

#include <algorithm>

#include "base/mutant.h"

namespace kvd::server {

void LeaderChoice::OnReport(const LeaderMessage& report, uint64_t commit, base::Nanos now) {
  Candidate& candidate = candidates_[report.from];
  const bool was_stable = IsStable(candidate, now);
  if (report.applied >= candidate.goal) {
    candidate.goal = commit;
    candidate.goal_set = now;
  }
  candidate.report = report;
  candidate.heard = now;
  candidate.fit = report.fit_for > base::Nanos(0) && now - candidate.goal_set <= silence_;
  if (KVD_MUTANT("unstable_member_is_preferred") && candidate.since > base::Nanos(0)) return;
  // The member's own time shows a restart or a fault between two reports.
  candidate.since = was_stable ? std::max(candidate.since, now - report.fit_for) : now;
}

void LeaderChoice::OnFailure(uint64_t member, base::Nanos now) {
  const auto found = candidates_.find(member);
  if (found == candidates_.end()) return;
  found->second.failed = true;
  found->second.since = now;
}

std::vector<NextLeader> LeaderChoice::Stable(base::Nanos wait, base::Nanos now, Allows allows) const {
  std::vector<NextLeader> stable;
  for (const auto& [id, candidate] : candidates_) {
    if (IsStable(candidate, now) && now - candidate.since >= wait && allows(candidate.report))
      stable.push_back({.id = id, .failed = candidate.failed, .priority = candidate.report.priority});
  }
  return stable;
}

uint64_t LeaderChoice::Choose(base::Nanos wait, base::Nanos now, Allows allows) const {
  const uint64_t best = Best(wait, now, allows);
  if (best == 0) return 0;
  const Candidate& chosen = candidates_.at(best);
  // Only a member that was stable when `chosen` qualified delays it, so one that keeps restarting does that once.
  const bool delayed = std::any_of(candidates_.begin(), candidates_.end(), [&](const auto& entry) {
    const Candidate& other = entry.second;
    return other.report.priority > chosen.report.priority && !other.failed && IsStable(other, now) &&
           other.since < chosen.since + wait && allows(other.report);
  });
  return delayed ? 0 : best;
}

}  // namespace kvd::server
