// Which revision the store had at which time. The samples outlast a restart in the file `revision-times`, by the wall
// clock. While the process runs, the monotonic clock gives their age.
//
// The file has 4,096 bytes: the CRC-32C of the rest, the format, eight zeros, and pairs of nanoseconds since 1970 and a
// revision, followed by zeros. Numbers are big-endian. It is overwritten in place, which works on a full disk. Its loss
// only delays a compaction, so it is not synced.
//
// Thread-safety: thread-compatible. Ownership: borrows the clock.
#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <string_view>

#include "base/clock.h"

namespace kvd::server {

class RevisionTimes {
 public:
  static constexpr std::string_view kFileName = "revision-times";
  // Two clocks that differ by more cannot both be right.
  static constexpr base::Nanos kClockTolerance = std::chrono::minutes(1);

  // Ignores a `file` that is not intact, and its samples from the future.
  RevisionTimes(const base::Clock& clock, std::string_view file);

  // Takes samples that are close enough for this retention, and reach back more than twice as far. True if the file is
  // to be written.
  bool Record(int64_t revision, base::Nanos retention);
  // The newest revision that is known to have existed `age` ago; 0 if there is none.
  int64_t Before(base::Nanos age) const;
  // Drops the samples of the file, because the wall clock may have been ahead at the start.
  void ForgetInherited();
  std::string Encode() const;

 private:
  struct Sample {
    base::Nanos time;  // monotonic
    int64_t revision;
  };

  base::Nanos WallOffset() const { return clock_.Wall() - clock_.Monotonic(); }

  const base::Clock& clock_;
  const base::Nanos started_ = clock_.Monotonic();
  base::Nanos wall_offset_ = WallOffset();  // of the times in the file
  std::deque<Sample> samples_;              // the oldest one first
};

}  // namespace kvd::server
