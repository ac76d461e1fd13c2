#include "server/recovery/replay/member_state.h"

#include <utility>

namespace kvd::server {

absl::StatusOr<archive::RecoveryPlan> PlanForMember(archive::RecoveryPlanner& planner,
                                                    const archive::Wanted& wanted,
                                                    const std::optional<archive::AwaitingCluster>& awaiting) {
  if (awaiting && awaiting->runs) {
    planner.PassOver(awaiting->epoch);
    absl::StatusOr<archive::RecoveryPlan> plan = planner.Plan(wanted);
    planner.PassOver(0);
    if (plan.ok()) return plan;
  }
  return planner.Plan(wanted);
}

absl::StatusOr<MemberState> RecoverForMember(archive::RecoveryPlanner& planner,
                                             const std::optional<archive::AwaitingCluster>& awaiting,
                                             std::optional<int64_t> given,
                                             absl::FunctionRef<absl::StatusOr<Recovered>()> recover) {
  const auto attempt = [&]() -> absl::StatusOr<MemberState> {
    absl::StatusOr<Recovered> recovered = recover();
    if (!recovered.ok()) return recovered.status();
    const absl::StatusOr<archive::RaiseChoice> raise =
        archive::ChooseRaise(planner, recovered->revision, awaiting, given);
    if (!raise.ok()) return raise.status();
    return MemberState{*std::move(recovered), *raise};
  };
  if (awaiting && awaiting->runs) {
    planner.PassOver(awaiting->epoch);
    absl::StatusOr<MemberState> state = attempt();
    planner.PassOver(0);
    if (state.ok() && state->raise.joins) return state;
  }
  return attempt();
}

}  // namespace kvd::server
