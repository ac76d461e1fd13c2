// Pauses that double after each failure. Thread-safety: a value.
#pragma once

#include <algorithm>

#include "base/clock.h"

namespace kvd::base {

struct Backoff {
  Nanos first;
  Nanos longest;

  // `last` is 0 before the first pause.
  Nanos After(Nanos last) const { return std::min(std::max(2 * last, first), longest); }
  // The pause that follows so many earlier ones.
  Nanos Nth(int earlier) const {
    Nanos pause = After(Nanos(0));
    for (; earlier > 0 && pause < longest; --earlier) pause = After(pause);
    return pause;
  }
};

}  // namespace kvd::base
