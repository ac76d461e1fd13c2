// How much key history is to stay, as --auto-compaction-retention or the library's `history` states it.
//
// Thread-safety: a value.
#pragma once

#include <algorithm>
#include <cstdint>

#include "base/clock.h"

namespace kvd::server {

// 0: not set. If both are set, what either of them keeps stays.
struct KeyRetention {
  base::Nanos time{0};
  int64_t revisions = 0;

  bool is_set() const { return time > base::Nanos(0) || revisions > 0; }
  // Keeps what `other` keeps too.
  void Cover(const KeyRetention& other) {
    time = std::max(time, other.time);
    revisions = std::max(revisions, other.revisions);
  }
  friend bool operator==(const KeyRetention&, const KeyRetention&) = default;
};

}  // namespace kvd::server
