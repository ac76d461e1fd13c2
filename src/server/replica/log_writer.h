// Writes the log on an executor of its own. Jobs that arrive while the disk syncs are written together and
// share the next sync. Messages that may leave only after the sync are sent from here, which saves a detour
// through the consensus executor.
//
// After a failed write the jobs stay queued, in order, while the error can pass (base/io_error.h). A failed sync is
// final: nothing is acknowledged afterwards. (Linux drops the pages of a failed sync, so a second sync would succeed
// and prove nothing.)
//
// Thread-safety: Submit is called by one thread at a time (RaftDriver, on the consensus executor); the rest
// by any thread. Ownership: borrows the log, the executor and the transport.
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "base/durations.h"
#include "base/executor.h"
#include "base/mutex.h"
#include "base/thread_role.h"
#include "raft/raft_core.h"
#include "server/replica/raft_transport.h"

namespace kvd::wal {
class EntryIndex;
class Wal;
}  // namespace kvd::wal

namespace kvd::server {

class LogWriter {
 public:
  // What one Ready of the core wants written.
  struct Job {
    std::optional<raft::HardState> hard;
    std::shared_ptr<const raft::Snapshot> snapshot;
    std::vector<raft::Entry> entries;
    bool must_sync = false;
    std::vector<raft::Message> send_after;
    raft::Persisted ack;
    base::Nanos submitted{0};  // set by Submit
  };
  // Both run on the log executor.
  struct Callbacks {
    // Jobs are durable and their messages sent; gets the acknowledgement of the last one.
    absl::AnyInvocable<void(const raft::Persisted&)> on_persisted;
    // The log has failed for good. Called once, with an error as of wal::Wal::Sync; the member must stop.
    absl::AnyInvocable<void(const absl::Status&)> on_failure;
  };

  // `hard` is the state that the member starts with. Its commit index may be higher than the one in the log,
  // since entries that the state machine has applied are known to be committed.
  LogWriter(wal::Wal& wal, raft::HardState hard, base::Executor& executor, RaftTransport& transport,
            Callbacks callbacks);
  ~LogWriter();

  // A lent thread may write the job itself (base/lent_thread.h).
  void Submit(Job job);
  // Records in the log that the state machine is durable up to `marker`, and releases the log up to there.
  void Checkpoint(raft::SnapshotMeta marker);
  // As wal::Wal::Abandon.
  void Abandon(uint64_t sequence);
  // Writes and syncs a commit index that no job has brought. REQUIRES: the entries up to it are durable.
  void SaveCommit(raft::Index commit);
  // For an orderly stop: writes the last hard state and syncs. `done` runs on the log executor.
  void Finish(absl::AnyInvocable<void()> done);

  // While it is suspended, jobs stay queued.
  void Suspend(bool suspended) { suspended_ = suspended; }

  // Keeps the entries after `index` on disk while there is disk space. To be called several times a second.
  void KeepAfter(raft::Index index);
  wal::EntryIndex& entries();

  // How long the oldest job has waited for its sync; 0 if none waits.
  base::Nanos waiting_for() const;
  // Whether it waits for disk space.
  bool is_full() const { return no_space_.load(std::memory_order_acquire); }
  // How long the last write took, if it ended a series of slow ones within the last minute; otherwise 0.
  base::Nanos slow_writes() const;
  // Whether the last write took so long that the wake-up of a thread does not matter beside it.
  bool is_slow() const { return is_slow_.load(std::memory_order_relaxed); }

  // For the metrics; any thread: how long the checkpoints of the log took, and the log itself.
  const base::Durations& checkpoints() const { return checkpoints_; }
  const wal::Wal& log() const { return wal_; }

 private:
  enum class Outcome { kWritten, kNoSpace, kLater, kFailed };

  void WriteQueued();
  // Lets the log prepare its next blocks, if no job waits.
  void Prepare();
  Outcome Write(const Job& job) ABSL_EXCLUSIVE_LOCKS_REQUIRED(log_role_);
  Outcome Check(const absl::Status& status) ABSL_EXCLUSIVE_LOCKS_REQUIRED(log_role_);
  // After kFailed: does nothing any more. Otherwise tries again later.
  void Pause(Outcome outcome) ABSL_EXCLUSIVE_LOCKS_REQUIRED(log_role_);
  absl::Status SaveMarker(const raft::SnapshotMeta& marker) ABSL_EXCLUSIVE_LOCKS_REQUIRED(log_role_);

  wal::Wal& wal_;
  base::Executor& executor_;
  RaftTransport& transport_;
  Callbacks callbacks_;

  base::Mutex mutex_;
  std::vector<Job> queued_ ABSL_GUARDED_BY(mutex_);
  bool scheduled_ ABSL_GUARDED_BY(mutex_) = false;  // WriteQueued will run

  base::ThreadRole log_role_;
  std::vector<Job> writing_
      ABSL_GUARDED_BY(log_role_);  // the first `encoded_` of them are in the log's buffer already
  size_t encoded_ ABSL_GUARDED_BY(log_role_) = 0;
  size_t last_entries_ ABSL_GUARDED_BY(log_role_) = 0;  // in the previous write
  bool waiting_for_space_ ABSL_GUARDED_BY(log_role_) = false;
  std::optional<base::Nanos> failing_since_ ABSL_GUARDED_BY(log_role_);  // for another reason than disk space
  bool will_retry_ ABSL_GUARDED_BY(log_role_) = false;
  bool failed_ ABSL_GUARDED_BY(log_role_) = false;
  raft::HardState hard_ ABSL_GUARDED_BY(log_role_);       // the newest one
  bool hard_entered_ ABSL_GUARDED_BY(log_role_) = false;  // this writer has put one into the log
  raft::Index marked_ ABSL_GUARDED_BY(log_role_) =
      0;  // the highest index of a snapshot marker that this writer has written

  base::Durations checkpoints_;                          // written on the log executor
  raft::Index released_ ABSL_GUARDED_BY(log_role_) = 0;  // the last checkpoint
  std::atomic<raft::Index> keep_after_{0};
  std::atomic<bool> keeps_more_{false};  // than this member needs
  std::atomic<bool> no_space_{false};
  std::atomic<bool> suspended_{false};
  std::atomic<bool> is_slow_{false};
  int slow_in_a_row_ ABSL_GUARDED_BY(log_role_) = 0;
  std::atomic<base::Nanos> slow_write_{};
  std::atomic<base::Nanos> written_at_{};
  // Monotonic nanoseconds since when the oldest job waits for its sync; 0: none waits.
  std::atomic<int64_t> unsynced_since_{0};
};

}  // namespace kvd::server
