// backup verify: replays an archive in a temporary directory, and compares it with the hashes that the
// cluster recorded.
//
// Thread-compatible.
#pragma once

#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "command.h"
#include "server/archive/recovery_plan.h"

namespace kvd::utl {

std::unique_ptr<Command> MakeVerifyCommand();

// The errors of the damaged files that a successful replay of the plan has done without.
std::vector<absl::Status> DamageSeen(server::archive::RecoveryPlanner& planner,
                                     const server::archive::RecoveryPlan& plan);

// Logs a warning if the plan may be that of a cluster that has lost its data and begun empty.
void WarnOfPredecessor(server::archive::RecoveryPlanner& planner, const server::archive::RecoveryPlan& plan);

}  // namespace kvd::utl
