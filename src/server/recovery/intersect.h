// Compares the lists of URLs or epochs in the records of a recovery. Thread-safety: a pure function.
#pragma once

#include <algorithm>

namespace kvd::server {

// Whether the two ranges have a common element. They need not be sorted.
bool Intersect(const auto& a, const auto& b) {
  return std::find_first_of(a.begin(), a.end(), b.begin(), b.end()) != a.end();
}

}  // namespace kvd::server
