// The three steps in which a cluster with a cluster file gets new CAs while it serves (docs/production.md). Members with
// the files of two steps in a row accept each other. Lines between the PEM blocks tell the step of a file.
//
// Thread-safety: functions of their arguments.
#pragma once

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/config/cluster_file.h"
#include "server/config/config.h"
#include "server/membership/member_entry.h"

namespace kvd::utl {

enum class RotationStep { kTrustNext = 1, kSignWithNext = 2, kDropFormer = 3 };

// Changes the CAs of `file` to those of its next step, and returns that. `fresh` has the CAs with which a rotation
// would begin. Errors: kInvalidArgument for a file whose CAs were edited by hand during a rotation.
absl::StatusOr<RotationStep> RotateCas(server::ClusterFile& file, const server::ClusterFile& fresh);

// Asks each member for its CAs, as its peer `own`. Blocks for some seconds for a member that is down.
// Errors: kFailedPrecondition, with each member that does not tell the CAs of `own` or those of `next`.
absl::Status CheckMembersAccept(const server::ClusterFile& next, const server::Config& own,
                                const std::vector<server::Member>& members);

// What the step does, and what the operator does next.
std::string AdviceFor(RotationStep step);

}  // namespace kvd::utl
