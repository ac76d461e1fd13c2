// Writes a plan to the cluster, in ordinary transactions. Each key has a compare of its own, so that a key which has
// changed since the plan stays as it is. That also makes it safe to send a transaction twice.
// With --exact, there are no compares: a key that a client writes all the time must get its earlier state too.
//
// Thread-safety: functions of their arguments.
#pragma once

#include <cstddef>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "undo/live_cluster.h"
#include "undo/plan.h"

namespace kvd::ctl::undo {

// Fails if the user may not write one of the keys. Changes nothing.
absl::Status CheckPermissions(const LiveCluster& cluster, Plan& plan);
// The same for all keys of a prefix. No limit refuses this check, so it also works for a prefix that is full.
absl::Status CheckPermissions(const LiveCluster& cluster, const Selection& prefix);

// Changes the action of each item that it cannot write. `on_progress` gets the keys and bytes of each transaction.
// Errors: those of the cluster; the items before are written.
absl::Status WritePlan(const LiveCluster& cluster, const PlanOptions& options, Plan& plan,
                       absl::FunctionRef<void(size_t keys, size_t bytes)> on_progress);

}  // namespace kvd::ctl::undo
