// Lets the owner of a member decide on the compactions that the member makes by itself.
#pragma once

#include <cstdint>
#include <functional>

namespace kvd::server {

struct PlannedCompaction {
  int64_t revision = 0;            // the oldest one that is to stay
  int64_t current_revision = 0;    // of the store
  bool is_short_of_space = false;  // the quota or the volume is full, or soon will be
  bool is_offer = false;           // the member has no reason of its own: only the owner may want it
};

// Returns the oldest revision that has to stay, at most the planned one. Below 1: no compaction. It runs on any
// thread, and must not block.
using CompactionLimit = std::function<int64_t(const PlannedCompaction& plan)>;

}  // namespace kvd::server
