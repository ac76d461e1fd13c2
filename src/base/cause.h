// Why a call has failed, where the code of an absl::Status is too coarse. Thread-safety: pure functions.
#pragma once

#include <string>

#include "absl/status/status.h"
#include "absl/strings/cord.h"

namespace kvd::base {

struct Cause {
  const char* name;

  absl::Status Mark(absl::Status error) const {
    error.SetPayload(name, {});
    return error;
  }
  bool Of(const absl::Status& error) const { return error.GetPayload(name).has_value(); }
};

inline constexpr Cause kConnectionRefused{"refused"};  // the host runs, and nothing listens at the port
inline constexpr Cause kUnreachable{
    "unreachable"};                          // no address, no route, or no response to a connection attempt
inline constexpr Cause kFailedSync{"sync"};  // of the log; the kernel may have dropped written data

// These two keep the code, the cause and the error number.
inline absl::Status Reworded(const absl::Status& error, const std::string& message) {
  absl::Status longer(error.code(), message);
  error.ForEachPayload(
      [&longer](absl::string_view name, const absl::Cord& value) { longer.SetPayload(name, value); });
  return longer;
}
inline absl::Status Prefixed(const std::string& prefix, const absl::Status& error) {
  return Reworded(error, prefix + std::string(error.message()));
}

}  // namespace kvd::base
