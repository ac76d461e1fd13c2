// The rule by which a limit of bytes admits puts (decision 58).
//
// The keys of a prefix may take its `max_bytes`. With their old revisions they may exceed that, while the store keeps a
// quarter of the excess free. So the prefix with the largest excess is refused first, and the store never fills with old
// revisions. The excess must also leave the space that other limits still promise, but no more of it than its own size.
//
// A full prefix must still be able to delete as Kubernetes does: by updates that add a few bytes, while its controllers renew
// their leases. Such updates get further parts of the free space.
//
// Thread-safety: pure functions. All sizes are in bytes, as the quota counts them.
#pragma once

#include <cstdint>

#include "absl/functional/function_ref.h"

namespace kvd::server {

// Of the whole store.
struct FreeSpace {
  int64_t bytes = 0;     // may be negative
  int64_t promised = 0;  // what keys and old revisions lack up to their limits; may exceed `bytes`
};

struct PrefixSpace {
  int64_t max_bytes = 0;  // > 0
  int64_t live = 0;
  int64_t history = 0;
  FreeSpace free = {};

  int64_t excess() const { return live + history - max_bytes; }
};

// What a request writes below one prefix, at most.
struct PutSizes {
  // An update of an object of Kubernetes that adds no more than this is no growth.
  static constexpr int64_t kSlightGrowth = 4096;

  int64_t puts = 0;
  int64_t bytes = 0;   // of the new records
  int64_t growth = 0;  // of the live keys

  PutSizes& operator+=(const PutSizes& more) {
    puts += more.puts;
    bytes += more.bytes;
    growth += more.growth;
    return *this;
  }
};

enum class SpaceVerdict { kFits, kKeysAreFull, kHistoryIsFull };

// `marks_deletions`: whether the request puts only objects of Kubernetes that are being deleted. It is asked last.
SpaceVerdict JudgeSpace(const PrefixSpace& space, const PutSizes& sizes,
                        absl::FunctionRef<bool()> marks_deletions);

// The used part of what the keys, or keys and old revisions, may take. From 1 on, a new key is refused.
double FillOfKeys(const PrefixSpace& space);
double FillOfHistory(const PrefixSpace& space);
// Whether a store of this size can have a prefix whose old revisions have reached their limit.
bool CanHistoryBeFull(int64_t size, FreeSpace free);

}  // namespace kvd::server
