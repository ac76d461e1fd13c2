// The parts of a plan that only --exact has: the deletions, the guards for its prefix, and the comparison at its end.
//
// Thread-safety: functions of their arguments; those that take the cluster block.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "undo/live_objects.h"
#include "undo/plan.h"

namespace kvd::ctl::undo {

// Errors: kInvalidArgument for a prefix without a final slash, because /tenant-a also covers /tenant-ab/. The same for "/",
// which an empty variable in a script would give.
absl::Status CheckExactPrefix(const std::string& prefix);

// Whether a key in the cluster says who leads or who is alive. A leader that finds an earlier holder in its Lease exits.
// `state`: the items of the earlier state, in ascending order.
bool IsHeartbeat(const LiveObjects& live, const Selection& selection, const std::vector<Item>& state,
                 const Change& now);

// Adds the keys that the earlier state lacks, and moves the deletions to the front of the plan and late items to its end.
void AddDeletions(const LiveObjects& live, std::vector<Item> later, Plan& plan);

// For a plan that has been written. A controller that had not yet seen the end of a namespace may have made objects in it,
// which Kubernetes would never delete. This deletes them, and adds them to the plan. If the plan has deleted a namespace, it
// first waits until `not_before`, a time of base::SteadyNow. Errors: those of the cluster.
absl::Status DeleteOrphans(const LiveCluster& cluster, const Selection& selection, const PlanOptions& options,
                           absl::Time not_before, Plan& plan);

// The keys that others have created, changed or deleted since the plan was made.
struct Disturbed {
  std::vector<std::string>
      objects;  // of Kubernetes, whose controllers react to an undo; without heartbeats and events
  std::vector<std::string> others;
};
// For a plan that has been written. Errors: those of the cluster and of the journals.
absl::StatusOr<Disturbed> FindDisturbed(const LiveCluster& cluster, const Selection& selection,
                                        const PlanOptions& options, const Plan& plan);

}  // namespace kvd::ctl::undo
