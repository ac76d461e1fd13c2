// Whether one Kubernetes object can be written without harm, whatever its owners.
//
// Thread-safety: functions of their arguments.
#pragma once

#include "undo/live_objects.h"
#include "undo/plan.h"

namespace kvd::ctl::undo {

// The whole object, or a node without children if the value is unreadable.
Node DecodeOrEmpty(std::string_view value);

// Whether the key is an event or a Lease. A running control plane never stops writing these.
bool IsRewrittenAllTheTime(std::string_view key, const Place& place);

// In these functions, `object` is empty if the value cannot be decoded.
// Whether Kubernetes makes the object again by itself.
bool IsGenerated(std::string_view key, const Place& place, const Node& object);

// Leaves the item out, or gives it a note. `after_plan` returns the object that a key will have, if any.
void CheckObject(const Place& place, std::string_view value, const Node& object, LiveObjects& live,
                 const PlanOptions& options,
                 absl::FunctionRef<std::optional<Node>(const std::string&)> after_plan, Item& item);

// The one check of CheckObject that does not depend on other objects: whether the API server can read the value.
void CheckDecodable(const Place& place, std::string_view value, const Node& object, LiveObjects& live,
                    const PlanOptions& options, Item& item);

}  // namespace kvd::ctl::undo
