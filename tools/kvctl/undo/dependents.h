// Finds what went with a CustomResourceDefinition or a custom resource, and is not among the chosen keys.
//
// Thread-safety: a function of its arguments. It reads all keys of Kubernetes from the source, which takes long.
#pragma once

#include "undo/plan.h"
#include "undo/source_flags.h"

namespace kvd::ctl::undo {

// Adds them as kDependent, each with the command that brings it back. Errors: those of the source and the cluster.
absl::Status AddDependents(SourceFlags& source, const PlanOptions& options, Plan& plan);

}  // namespace kvd::ctl::undo
