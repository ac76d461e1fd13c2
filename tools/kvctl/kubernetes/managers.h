// Who has written a version of a Kubernetes object, as far as its managedFields tell.
//
// Thread-safety: a pure function. Any bytes are accepted.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <string_view>

namespace kvd::k8s {

// The field managers that may have written `value` over `before`, which is nothing if it is missing or unknown.
// There are several if the entries do not decide it, because their times have whole seconds. There is none for a
// value that is encrypted or no object, and for a write that only removes fields. Any other write that changes
// no entry looks like a second one of the last manager.
std::set<std::string> ManagersOf(std::string_view value, const std::optional<std::string>& before);

}  // namespace kvd::k8s
