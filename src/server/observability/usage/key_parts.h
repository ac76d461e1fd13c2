// The parts of a key, which "/" or ":" separate: "/registry/pods/" is the second part of "/registry/pods/default".
//
// Thread-safety: pure functions.
#pragma once

#include <algorithm>
#include <cstddef>
#include <string_view>

namespace kvd::server {

// The end of the part that the byte at `begin` belongs to, behind its separator. npos if there is no separator.
// One at the beginning of the key ends no part.
inline size_t EndOfPart(std::string_view key, size_t begin) {
  const size_t separator = key.find_first_of("/:", std::max<size_t>(begin, 1));
  return separator == std::string_view::npos ? separator : separator + 1;
}

}  // namespace kvd::server
