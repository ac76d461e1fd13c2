#include "server/start/plan.h"

#include "server/config/start_checks.h"

namespace kvd::server {
namespace {

bool FoundsAlone(const Config& config) {
  return config.initial_cluster_state != ClusterState::kExisting && !config.ShouldDiscover() &&
         config.discovery_srv.empty() &&
         ParseInitialCluster(config.initial_cluster).value_or(UrlsMap()).size() == 1;
}

bool HasOthers(const StartFacts& facts) {
  return facts.was_refused || HasShutDown(facts.failover) || facts.members.size() > 1;
}

StartKind KindWithData(const Config& config, const StartFacts& facts) {
  using enum StartKind;
  if (PhaseOf(facts.failover) == FailoverPhase::kChosen) return kFailover;
  if (!config.force_new_cluster) return AwaitsFirstService(facts.failover) ? kFirstService : kRestart;
  if (facts.was_forced && !HasOthers(facts)) return kStillForced;
  return IsSkipped(config, StartCheck::kLeader) ? kForcedCopy : kForcedRecovery;
}

bool IsNewlyForced(StartKind kind) {
  return kind == StartKind::kForcedRecovery || kind == StartKind::kForcedCopy;
}

}  // namespace

StartBar BarOf(const Config& config, const StartFacts& facts) {
  const bool is_forced = IsForced(config, facts);
  if (!facts.has_data) return is_forced && !FoundsAlone(config) ? StartBar::kNothingToForce : StartBar::kNone;
  // A cancelled recovery would stop the cluster that has cancelled it, even as a forced cluster.
  if (is_forced && PhaseOf(facts.failover) != FailoverPhase::kCancelled) return StartBar::kNone;
  if (facts.was_removed) return StartBar::kRemoved;
  if (!facts.failover_damage.ok()) return StartBar::kUnreadableRecord;
  if (HasShutDown(facts.failover)) return StartBar::kShutDown;
  return facts.lost_log ? StartBar::kLostLog : StartBar::kNone;
}

StartSearch SearchFor(const Config& config, const StartFacts& facts) {
  if (!facts.has_data || !facts.database_damage.empty()) return StartSearch::kNone;
  const StartKind kind = KindWithData(config, facts);
  if (kind == StartKind::kRestart) return StartSearch::kOtherSide;
  if (IsNewlyForced(kind)) return facts.was_forced ? StartSearch::kNone : StartSearch::kAnyQuorum;
  const bool may_be_cancelled = AwaitsFirstService(facts.failover) && !IsSkipped(config, StartCheck::kLeader);
  return may_be_cancelled ? StartSearch::kOldQuorum : StartSearch::kNone;
}

StartPlan Decide(const Config& config, const StartFacts& facts, const StartAnswers& answers) {
  StartPlan plan{.answers = answers};
  if (facts.has_data) {
    plan.kind = KindWithData(config, facts);
  } else {
    plan.kind = answers.cluster.mode == StartMode::kNew ? StartKind::kFound : StartKind::kJoin;
  }
  if (IsNewlyForced(plan.kind) && facts.was_forced) {
    plan.objection = StartObjection::kFlagLeftOver;
  } else if (!answers.quorum_url.empty()) {
    // The flag must not keep a recovery waiting until that quorum is briefly down.
    const bool cancels = AwaitsFirstService(facts.failover) && plan.kind != StartKind::kForcedCopy;
    plan.objection = cancels ? StartObjection::kCancelled : StartObjection::kWouldSplit;
  }
  // The file is about the operator's flag, and `kvctl failover` says nothing about that.
  if (plan.kind != StartKind::kFailover || facts.failover.is_forced())
    plan.marks_forced = IsForced(config, facts);
  return plan;
}

}  // namespace kvd::server
