// Keeps --exact from plans after which Kubernetes could erase a disk.
//
// Kubernetes erases a volume whose claim has gone, unless the volume has the policy Retain. Almost any change can end a claim: that of
// its namespace, of an owner of any kind, or of the last pod that holds it. So no order of writes is safe while the controllers run. A
// control plane with such a volume goes back only as a whole, to a state in which the claims stay, and with its controllers stopped.
//
// Thread-safety: a function of its arguments, which blocks.
#pragma once

#include "absl/status/status.h"
#include "undo/live_cluster.h"
#include "undo/plan.h"
#include "undo/selection.h"

namespace kvd::ctl::undo {

// Reads the present volumes anew at each call. Passes every plan without --exact.
// Errors: kFailedPrecondition, with advice, if the plan must not be written; those of the cluster and of the journals.
absl::Status CheckVolumes(const LiveCluster& cluster, const Selection& selection, const PlanOptions& options,
                          const Plan& plan);

}  // namespace kvd::ctl::undo
