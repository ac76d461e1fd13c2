// Finds input that a command would otherwise drop silently.
//
// Thread-safety: thread-compatible, as the stream is.
#pragma once

#include <istream>

namespace kvd::ctl {

// Whether more than white space has arrived. Consumes what it looks at, and does not wait.
inline bool HasUnreadText(std::istream& in) {
  while (in.good() && in.rdbuf()->in_avail() > 0) {
    if (in.get() > ' ') return true;
  }
  return false;
}

}  // namespace kvd::ctl
