// Turns the bars and objections of plan.h into errors that tell the operator what to do.
//
// Thread-safety: functions of their arguments. They block, and may ask other members for their advice.
// Errors: kFailedPrecondition, or only a warning in the log if the check is skipped; those of the file
// system.
#pragma once

#include "server/start/plan.h"

namespace kvd::server {

absl::Status EnforceBar(const Config& config, const StartFacts& facts,
                        const BootstrapEnvironment& environment);

// Makes the only two writes of a refused start, member/forced and member/failover. They keep a service
// manager from repeating a recovery that has met a quorum.
absl::Status EnforceObjection(const Config& config, const StartFacts& facts, const StartPlan& plan,
                              const BootstrapEnvironment& environment);

// Adds the commands that get the member back to an error about lost or damaged data. Other errors stay.
absl::Status WithAdvice(const Config& config, MemberDisk& disk, const absl::Status& status);

}  // namespace kvd::server
