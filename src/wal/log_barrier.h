// Lets other threads sync a log that does not sync each write (Options::no_fsync). Whatever depends on entries, as a
// table of the database does, has to pass this barrier before it reaches the disk. Otherwise a power failure could
// leave it without those entries.
//
// Thread-safety: thread-safe. Ownership: has its own descriptor of the last segment, so it may outlive the log.
#pragma once

#include <memory>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "base/file_system.h"
#include "base/mutex.h"

namespace kvd::wal {

class LogBarrier {
 public:
  // Returns when all that the log has written before the call is on disk. OK while no log has been opened. An error is
  // that of base::File::Sync, and all later calls return it again.
  absl::Status Pass() {
    const base::MutexLock lock(mutex_);
    if (failed_.ok() && segment_ != nullptr) failed_ = segment_->Sync();
    return failed_;
  }

  // For the log. REQUIRES: all earlier segments are synced.
  void SetLastSegment(std::unique_ptr<base::File> segment) {
    const base::MutexLock lock(mutex_);
    segment_ = std::move(segment);
  }

 private:
  base::Mutex mutex_;
  std::unique_ptr<base::File> segment_ ABSL_GUARDED_BY(mutex_);
  absl::Status failed_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::wal
