// Sees what the controllers of Kubernetes make of the objects that a plan has written.
//
// Thread-safety: a function of its arguments; it blocks.
#pragma once

#include "absl/time/time.h"
#include "undo/plan.h"

namespace kvd::ctl::undo {

// Reads them until none has changed for `quiet`, and at most for six times as long. Those that are deleted, or get a
// deletionTimestamp, become kDeletedAgain. Errors: those of the cluster.
absl::Status AwaitControllers(const LiveCluster& cluster, const Selection& selection, absl::Duration quiet,
                              Plan& plan);

}  // namespace kvd::ctl::undo
