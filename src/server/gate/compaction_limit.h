// Lets the owner of a member decide on the compactions that the member makes by itself.
#pragma once

#include <cstdint>

#include "server/config/key_retention.h"

namespace kvd::server {

struct PlannedCompaction {
  int64_t revision = 0;            // the oldest one that is to stay
  int64_t current_revision = 0;    // of the store
  bool is_short_of_space = false;  // the quota or the volume is full, or soon will be
  bool is_offer = false;           // the member has no reason of its own: only the owner may want it
};

// Its functions run on any thread, and must not block.
class CompactionLimit {
 public:
  virtual ~CompactionLimit() = default;
  // The oldest revision that has to stay, at most the planned one. Below 1: no compaction.
  virtual int64_t OldestWanted(const PlannedCompaction& plan) = 0;
  // The retention that others than the member state now, or have stated since the last call. The member remembers it.
  virtual KeyRetention TakeStated() = 0;
};

}  // namespace kvd::server
