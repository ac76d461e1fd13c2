// Each page of a list counts the keys that are left at its revision. After many creations and deletions, that examines the
// whole rest of the list. So the last long counts are kept, and the next page subtracts the keys of the page before.
//
// Thread-safe.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>

#include "absl/functional/function_ref.h"
#include "base/key_interval.h"
#include "base/mutex.h"

namespace kvd::storage {

class PastCounts {
 public:
  // The number of keys of the interval at `revision`. `count` gives that for any interval, without a lock of this object.
  // REQUIRES: the revision is published, and the interval is neither empty nor a single key.
  int64_t Count(const base::KeyInterval& interval, int64_t revision,
                absl::FunctionRef<int64_t(const base::KeyInterval&)> count);

 private:
  struct Counted {
    int64_t revision;
    std::string start;
    std::string end;  // empty: none
    int64_t keys = 0;
  };

  // Removes and returns the newest count whose interval has that of `page` at one of its ends.
  std::optional<Counted> TakeAround(const Counted& page);

  base::Mutex mutex_;
  std::deque<Counted> counts_ ABSL_GUARDED_BY(mutex_);  // the newest is first
};

}  // namespace kvd::storage
