// Changes a plan so that the controllers of Kubernetes, which run meanwhile, neither delete nor double what it
// brings back. The garbage collector deletes an object whose owners are missing, and a controller makes the
// dependents that it misses. So each object follows its owners directly.
//
// Thread-safety: a function of its arguments.
#pragma once

#include "absl/status/status.h"
#include "undo/live_objects.h"
#include "undo/plan.h"

namespace kvd::ctl::undo {

// Other keys keep their actions and their order. REQUIRES: the items ascend by key. Errors: as MakePlan.
absl::Status AdaptToKubernetes(LiveObjects& live, const Selection& selection, const PlanOptions& options,
                               Plan& plan);

}  // namespace kvd::ctl::undo
