// Repeats a step of the bootstrap while names or networks are not ready. Private to server/bootstrap.
//
// Thread-safety: a function of its arguments; blocks.
#pragma once

#include <chrono>

#include "absl/status/status.h"
#include "base/clock.h"
#include "base/log.h"
#include "server/bootstrap/bootstrap.h"

namespace kvd::server::bootstrap_internal {

// `step(bool& may_pass)` returns a Status or a StatusOr, and sets `may_pass` if its failure can end by itself. It
// is then repeated each second, for environment.patience. Errors: the last one of `step`; kCancelled.
template <typename Step>
auto Retrying(const BootstrapEnvironment& environment, const Step& step) {
  const base::Nanos end = base::SystemClock().Monotonic() + environment.patience;
  for (;;) {
    bool may_pass = false;
    auto result = step(may_pass);
    if (result.ok() || !may_pass || base::SystemClock().Monotonic() >= end) return result;
    if constexpr (requires { result.status(); }) {
      KVD_LOG(kWarn, "cannot start yet; retrying", {"error", result.status()});
    } else {
      KVD_LOG(kWarn, "cannot start yet; retrying", {"error", result});
    }
    if (absl::Status paused = environment.pause(std::chrono::seconds(1)); !paused.ok()) {
      return decltype(result)(paused);
    }
  }
}

}  // namespace kvd::server::bootstrap_internal
