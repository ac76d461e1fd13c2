// The monotonic clock in Abseil's types, for code that blocks and never runs in the simulation. Thread-safe.
#pragma once

#include "absl/time/time.h"
#include "base/clock.h"

namespace kvd::base {

// For deadlines and durations. It is no date.
inline absl::Time SteadyNow() {
  return absl::FromUnixNanos(SystemClock().Monotonic().count());
}

}  // namespace kvd::base
