// Shows a plan, and what has become of it.
//
// Thread-safety: functions of their arguments.
#pragma once

#include <cstddef>
#include <ostream>

#include "undo/plan.h"

namespace kvd::ctl::undo {

size_t CountItems(const Plan& plan, Action action);
// The action that --force takes under this name.
std::optional<Action> ForceableAction(std::string_view name);
// The items that were to come back and cannot, so that the command fails.
size_t CountFailures(const Plan& plan);

// The keys by their action, up to `most` of each, and all objects with a note.
void PrintPlan(const Plan& plan, size_t most, std::ostream& out);
// The number of written keys, and the keys that could not be written.
void PrintOutcome(const Plan& plan, bool exact, std::ostream& out);
// The members "counts", "newerKeys" and "keys" of a JSON object.
void PrintPlanAsJson(const Plan& plan, std::ostream& out);

}  // namespace kvd::ctl::undo
