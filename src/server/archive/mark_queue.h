// The marks (format.h) that a member has taken, and that the target does not have yet. Followers take marks
// too: the next leader has to archive the same entries with their times. That can be the former leader again.
//
// Thread-safe.
#pragma once

#include <deque>
#include <optional>

#include "absl/base/thread_annotations.h"
#include "base/mutex.h"
#include "server/archive/format.h"
#include "server/archive/log_source.h"

namespace kvd::server::archive {

class MarkQueue {
 public:
  // Records what the member had applied at `time`. It becomes a mark if entries were applied since the last
  // call. `current_at`: all writes that were acknowledged before this time are among them; 0: not known.
  // Returns the newest state that was recorded, which is not older than this.
  Mark Record(LogSource::Position applied, WallTime time, WallTime current_at);
  // The oldest mark after this entry.
  std::optional<Mark> FirstAfter(raft::Index index) const;
  // Removes the marks up to this entry.
  void RemoveThrough(raft::Index index);
  // The entry of the last mark that was removed.
  raft::Index removed() const;

 private:
  mutable base::Mutex mutex_;
  std::deque<Mark> marks_ ABSL_GUARDED_BY(mutex_);
  raft::Index removed_ ABSL_GUARDED_BY(mutex_) = 0;
  Mark newest_ ABSL_GUARDED_BY(mutex_);
  WallTime current_at_ ABSL_GUARDED_BY(mutex_) = 0;  // when this member was last known to be up to date
};

}  // namespace kvd::server::archive
