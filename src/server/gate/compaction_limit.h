// Lets the owner of a member hold back the compactions that the member makes by itself.
#pragma once

#include <cstdint>
#include <functional>

namespace kvd::server {

struct PlannedCompaction {
  int64_t revision = 0;          // the oldest one that is to stay
  int64_t current_revision = 0;  // of the store
  bool is_for_space = false;     // that of --no-space-compaction
};

// Returns the oldest revision that has to stay, at most the planned one. Below 1: no compaction. It runs on any
// thread, and must not block.
using CompactionLimit = std::function<int64_t(const PlannedCompaction& plan)>;

}  // namespace kvd::server
