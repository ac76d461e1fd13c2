// Keeps the longest key history that any open process of a shared store wants. A compaction cannot be undone, so the
// option of the serving process does not decide alone. A process without the option wants all history while there is
// space. When that runs short, the longest history that a process has stated applies, whichever process serves.
//
// Each process holds a read lock in shared/tuning, above the checksums of shared_options.h. The position of the lock is
// its number of revisions or seconds. The serving process looks for the highest ones before each compaction. The
// positions must stay the same in later releases.
//
// A process may have closed before the serving one looks. So it also leaves the longest retention in the file: nanoseconds and
// revisions, 8 bytes each, big-endian. The serving process takes them out, and its member remembers them.
//
// Thread-safety: thread-safe. Ownership: borrows the file.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <mutex>
#include <string_view>

#include "absl/status/status.h"
#include "client/waits.h"
#include "embed/descriptor.h"
#include "server/config/config.h"
#include "server/gate/compaction_limit.h"

namespace kvd::embed {

class SharedHistory final : public server::CompactionLimit {
 public:
  // The bytes from here on belong to this class.
  static constexpr int64_t kFirstByte = int64_t{1} << 32;
  // The names of the options in shared_options.h.
  static constexpr std::array<std::string_view, 4> kOptions = {
      "history (revisions)", "history (time)", "--auto-compaction-mode", "--auto-compaction-retention"};

  explicit SharedHistory(const Descriptor& tuning_file) : file_(tuning_file) {}

  // Publishes the history option of this process until the file is closed. Errors: the lock cannot be set.
  absl::Status Announce(const server::Config& config);
  // For the wishes of the other processes.
  int64_t OldestWanted(const server::PlannedCompaction& plan) override;
  server::KeyRetention TakeStated() override;

 private:
  struct Sample {
    Time time;
    int64_t revision = 0;
  };

  // The highest number up to `most` that another process has locked in the area that begins at `first`; 0: none.
  int64_t Longest(int64_t first, int64_t most) const;
  server::KeyRetention OfOthers() const;
  // A revision that was current at least `age` ago; 0: none is known yet. REQUIRES: mutex_.
  int64_t RevisionBefore(std::chrono::seconds age, int64_t current_revision);

  const Descriptor& file_;
  std::mutex mutex_;
  int64_t own_seconds_ = 0;  // that the member keeps by itself, also across restarts
  bool compacts_for_space_ = true;
  std::deque<Sample> samples_;  // the oldest one first
  bool has_warned_ = false;
};

}  // namespace kvd::embed
