// The scrub: reads every file of the database and of the log once in each --scrub-interval, and verifies its
// checksums. So damage is found before a client or a restart needs the data.
//
// The scrub reports a damaged file of the database, and continues with the next one. repair.h replaces the
// database. A running member does not read its log, but it cannot start with a damaged segment. So the scrub
// reports the segment, and has it removed.
//
// Thread-safety: thread-safe. Ownership: borrows the store and the executor. Call Stop, and stop the executor, before
// the scrub is destroyed.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <set>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "base/copy_watch.h"
#include "base/executor.h"
#include "base/metrics.h"
#include "base/mutex.h"
#include "base/thread_role.h"
#include "server/node/integrity/scrub_progress.h"

namespace kvd::storage {
class Store;
}

namespace kvd::server {

class FileScrub {
 public:
  struct Options {
    std::string member_dir = {};
    std::string wal_dir = {};
    base::Nanos interval = std::chrono::hours(24);  // between the starts of two passes; above 0
    uint64_t bytes_per_second = 0;                  // 0: no limit
    base::CopyWatch* copies = nullptr;              // must not take the scrub for a copy; borrowed
    // As Node::AbandonLogSegment. Called on the executor, repeatedly, until the segment is gone.
    std::function<void(uint64_t sequence)> abandon_segment = nullptr;
  };
  // The scrub blocks `executor` while it reads a file, so nothing else may need it.
  FileScrub(Options options, storage::Store& store, base::FileSystem& fs, base::Executor& executor);

  void Start();
  // Makes the executor's running task end soon.
  void Stop();
  void Collect(base::MetricSink& sink) const;

 private:
  struct Item {
    std::string position;  // sorts the files of a pass
    std::string path;
  };

  void BeginPassIfDue();
  absl::Status ListFiles() ABSL_EXCLUSIVE_LOCKS_REQUIRED(role_);
  void VerifyNext();
  absl::Status VerifyDatabaseFile(const std::string& path) ABSL_EXCLUSIVE_LOCKS_REQUIRED(role_);
  void VerifyKnownDamage();
  void ForgetUnusedFiles() ABSL_EXCLUSIVE_LOCKS_REQUIRED(role_);
  void PublishDamagedFiles() ABSL_EXCLUSIVE_LOCKS_REQUIRED(role_);
  absl::Status VerifyLogSegment(const std::string& path) ABSL_EXCLUSIVE_LOCKS_REQUIRED(role_);
  void RemoveDamagedSegment(base::Nanos pause);
  void RetryLater(const absl::Status& error) ABSL_EXCLUSIVE_LOCKS_REQUIRED(role_);
  void SaveProgress() ABSL_EXCLUSIVE_LOCKS_REQUIRED(role_);
  // Waits until the rate allows a read. False after Stop.
  bool Pace(size_t bytes);

  const Options options_;
  storage::Store& store_;
  base::Executor& executor_;
  const base::Nanos start_delay_;
  base::FileSystem& fs_;

  base::ThreadRole role_;
  ScrubProgress progress_ ABSL_GUARDED_BY(role_);
  std::deque<Item> files_ ABSL_GUARDED_BY(role_);                   // that the present pass has yet to read
  std::optional<uint64_t> damaged_segment_ ABSL_GUARDED_BY(role_);  // the newest one that still exists
  std::set<std::string> damaged_files_
      ABSL_GUARDED_BY(role_);  // of the database; names without the directory

  mutable base::Mutex mutex_;
  base::CondVar stopping_;
  bool stopped_ ABSL_GUARDED_BY(mutex_) = false;
  base::Nanos next_read_ ABSL_GUARDED_BY(mutex_){0};
  struct Stats {
    base::Nanos completed{0};
    uint64_t passes = 0;
    uint64_t bytes = 0;
    uint64_t errors = 0;
    uint64_t damaged_segments = 0;
    bool log_damaged = false;
  };
  Stats stats_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::server
