// The state and the revision that one member gets from an archive.
//
// If the other members have been restored and run, the archive has changed since their restore: its newest
// state is now theirs. A member for which they wait is restored from the archive as they found it.
//
// Thread-safety: functions of their arguments.
#pragma once

#include <cstdint>
#include <optional>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "server/recovery/replay/archive_replay.h"
#include "server/recovery/replay/recovery_plan.h"
#include "server/recovery/replay/restored_revision.h"

namespace kvd::server {

struct MemberState {
  Recovered recovered;
  archive::RaiseChoice raise;
};

// The plan that RecoverForMember tries first. It shows a wrong request before anything is written.
// `awaiting`: from archive::FindAwaitingCluster. Errors: those of the planner.
absl::StatusOr<archive::RecoveryPlan> PlanForMember(archive::RecoveryPlanner& planner,
                                                    const archive::Wanted& wanted,
                                                    const std::optional<archive::AwaitingCluster>& awaiting);

// `recover` calls Recover with this planner, and is called up to twice. `given`: the operator's raise.
// Errors: those of `recover` and of archive::ChooseRaise.
absl::StatusOr<MemberState> RecoverForMember(archive::RecoveryPlanner& planner,
                                             const std::optional<archive::AwaitingCluster>& awaiting,
                                             std::optional<int64_t> given,
                                             absl::FunctionRef<absl::StatusOr<Recovered>()> recover);

}  // namespace kvd::server
