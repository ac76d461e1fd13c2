// Which revision the store had at which time, and the last retention that was stated for it. Both outlast a restart in the
// file `revision-times`. The monotonic clock measures the time in which the member has run. Only the wall clock knows how
// long it was stopped, so the caller decides when that time counts.
//
// The file has 4,096 bytes, and its numbers are big-endian:
//
//   the CRC-32C of the rest (4 bytes), the format (4), and whether the second part exists (8; kvd 0.8 writes 0)
//   for each sample, nanoseconds since 1970 (8) and a revision (8); then 16 zeros, where kvd 0.8 stops reading
//   the retention in nanoseconds (8) and revisions (8); for each sample, the milliseconds that the member has run until the
//   next one, or until the file was written (4)
//
// It is overwritten in place, which works on a full disk. It is not synced: a member without it begins as a new one does.
//
// Thread-safety: thread-compatible. Ownership: borrows the clock.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "server/config/key_retention.h"

namespace kvd::server {

class RevisionTimes {
 public:
  static constexpr std::string_view kFileName = "revision-times";
  // Two clocks that differ by more cannot both be right.
  static constexpr base::Nanos kClockTolerance = std::chrono::minutes(1);

  // Ignores a `file` that is not intact.
  RevisionTimes(const base::Clock& clock, std::string_view file);

  // Takes samples that are close enough for the time `kept`, and reach back twice as far. True if the file is to be written.
  bool Record(int64_t revision, base::Nanos kept, const KeyRetention& retention);
  // Whether the time in which the member was stopped counts. While it does, a wall clock that is set back shortens it, and
  // one that is set forward changes nothing.
  void CountStops(bool counts);
  // The newest revision that is known to have existed `age` ago; 0 if there is none.
  int64_t Before(base::Nanos age) const;
  const KeyRetention& retention() const { return retention_; }
  std::string Encode() const;

 private:
  struct Sample {
    base::Nanos time;  // monotonic, as if the member had never been stopped
    int64_t revision;
    std::optional<base::Nanos> wall = std::nullopt;  // if an earlier process has taken it
  };

  base::Nanos WallOffset() const { return clock_.Wall() - clock_.Monotonic(); }
  base::Nanos AgeOf(const Sample& sample) const;

  const base::Clock& clock_;
  base::Nanos wall_offset_ = WallOffset();  // of this process's samples in the file
  std::optional<base::Nanos> stop_offset_;  // the lowest one since stops count
  std::deque<Sample> samples_;              // the oldest one first
  KeyRetention retention_;
};

}  // namespace kvd::server
