// Reads a page that a member serves beside gRPC, such as /metrics.
//
// Thread-safety: a function of its arguments.
#pragma once

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "options.h"

namespace kvd::ctl {

// `endpoint`: as in --endpoints. Uses the certificates, --dial-timeout and --command-timeout of `options`.
// Errors: kInvalidArgument for certificates that cannot be used, kUnauthenticated for the status 401,
// kUnavailable for any other status but 200, and those of net::HttpClient.
absl::StatusOr<std::string> ReadPage(const GlobalOptions& options, const std::string& endpoint,
                                     std::string_view path);

}  // namespace kvd::ctl
