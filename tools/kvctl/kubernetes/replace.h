// What `kubectl replace` would store if it got an earlier version of an object.
//
// Thread-safety: a pure function.
#pragma once

#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace kvd::k8s {

// `then` with the status of `now`, and with a higher generation if more than the metadata differ. Returns `now` if there is
// nothing to reset. Errors: kFailedPrecondition with the reason, if the two cannot be merged safely.
absl::StatusOr<std::string> Replace(std::string_view now, std::string_view then);

}  // namespace kvd::k8s
