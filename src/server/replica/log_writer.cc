#include "server/replica/log_writer.h"

#include <algorithm>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "base/io_error.h"
#include "base/lent_thread.h"
#include "base/log.h"
#include "base/mutant.h"
#include "base/sites.h"
#include "server/disk/log_records.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kSpaceRetry = std::chrono::milliseconds(500);
constexpr base::Nanos kSlowSync = std::chrono::seconds(1);
constexpr base::Nanos kFastWrite = std::chrono::milliseconds(20);

// So many writes in a row that each take so long mean a slow disk.
constexpr int kSlowSeries = 5;
constexpr base::Nanos kSlowWrite = std::chrono::milliseconds(100);
// A write of so many entries means that the log is under load.
constexpr size_t kLoadEntries = 8;

}  // namespace

LogWriter::LogWriter(wal::Wal& wal, raft::HardState hard, base::Executor& executor, RaftTransport& transport,
                     Callbacks callbacks)
    : wal_(wal),
      executor_(executor),
      transport_(transport),
      callbacks_(std::move(callbacks)),
      log_role_(executor),
      hard_(hard) {}

LogWriter::~LogWriter() = default;

void LogWriter::Submit(Job job) {
  {
    base::MutexLock lock(mutex_);
    job.submitted = executor_.clock().Monotonic();
    int64_t none = 0;
    unsynced_since_.compare_exchange_strong(none, job.submitted.count(), std::memory_order_acq_rel);
    queued_.push_back(std::move(job));
    if (scheduled_) return;
    scheduled_ = true;
  }
  base::PostOrBorrow(executor_, [this] { WriteQueued(); });
}

base::Nanos LogWriter::waiting_for() const {
  const int64_t since = unsynced_since_.load(std::memory_order_acquire);
  return since == 0 ? base::Nanos(0) : executor_.clock().Monotonic() - base::Nanos(since);
}

base::Nanos LogWriter::slow_writes() const {
  const bool recent = executor_.clock().Monotonic() - written_at_.load() < std::chrono::minutes(1);
  return recent ? slow_write_.load() : base::Nanos(0);
}

LogWriter::Outcome LogWriter::Check(const absl::Status& status) {
  if (status.ok()) return Outcome::kWritten;
  const base::IoFault fault = base::FaultOf(status);
  if (fault == base::IoFault::kNoSpace) {
    if (!waiting_for_space_) {
      KVD_LOG(kError, "the disk of the log is full; writes wait until there is space", {"error", status});
    }
    waiting_for_space_ = true;
    return Outcome::kNoSpace;
  }
  if (fault != base::IoFault::kOther) {
    const base::Nanos now = executor_.clock().Monotonic();
    if (!failing_since_) {
      KVD_LOG(kWarn, "a write of the log has failed; trying again", {"error", status});
      failing_since_ = now;
    }
    if (now - *failing_since_ < base::RetryTime(fault)) return Outcome::kLater;
  }
  KVD_LOG(kError, "the log cannot be written; no further write is acknowledged", {"error", status});
  KVD_PROBE("log/sync failed");
  failed_ = true;
  callbacks_.on_failure(status);
  return Outcome::kFailed;
}

LogWriter::Outcome LogWriter::Write(const Job& job) {
  const std::vector<wal::Entry> entries = ToWal(job.entries);
  if (job.hard) {
    // The commit index must not fall below that of a checkpoint's marker, or the marker would not count.
    const raft::Index commit = hard_.commit;
    hard_ = *job.hard;
    hard_.commit = std::max(hard_.commit, commit);
    hard_entered_ = true;
  }
  wal::HardState hard = ToWal(hard_);
  if (KVD_MUTANT("vote_not_persisted")) hard.vote = raft::kNoNode;
  if (job.snapshot != nullptr) {
    // The marker goes first. After a crash in between, a commit index beyond the end of the log would look
    // like lost entries.
    marked_ = std::max(marked_, job.snapshot->meta.index);
    if (Outcome o = Check(wal_.SaveSnapshot(ToWal(job.snapshot->meta))); o != Outcome::kWritten) return o;
  }
  return Check(wal_.Append(job.hard ? &hard : nullptr, entries));
}

absl::Status LogWriter::SaveMarker(const raft::SnapshotMeta& marker) {
  // A member starts from the last marker in the log. A late checkpoint of the old state machine must not
  // follow the marker of a received snapshot: the member would start from the old state, and the log lacks
  // the entries after it.
  if (marker.index <= marked_) return absl::OkStatus();
  // A marker counts only up to the commit index that the log holds.
  if (!hard_entered_ || hard_.commit < marker.index) {
    hard_entered_ = true;
    hard_.commit = std::max(hard_.commit, marker.index);
    wal::HardState hard = ToWal(hard_);
    if (absl::Status status = wal_.Append(&hard, {}); !status.ok()) return status;
  }
  if (absl::Status status = wal_.SaveSnapshot(ToWal(marker)); !status.ok()) return status;
  marked_ = marker.index;
  return absl::OkStatus();
}

void LogWriter::WriteQueued() {
  log_role_.AssertHeld();
  // Under load, threads that wait for this processor may be about to submit more entries for this sync. Where
  // a processor is idle, the call returns at once.
  if (last_entries_ >= kLoadEntries) std::this_thread::yield();
  {
    base::MutexLock lock(mutex_);
    auto end = queued_.end();
    if (queued_.size() > 1 && KVD_BUGGIFY("log/one job")) end = queued_.begin() + 1;
    std::move(queued_.begin(), end, std::back_inserter(writing_));
    queued_.erase(queued_.begin(), end);
    scheduled_ = !queued_.empty();
    if (scheduled_) executor_.Post([this] { WriteQueued(); });
  }
  if (writing_.empty() || failed_) return;
  if (suspended_) return Pause(Outcome::kLater);
  base::Nanos start = executor_.clock().Monotonic();

  bool sync = false;
  for (; encoded_ < writing_.size(); ++encoded_) {
    if (Outcome o = Write(writing_[encoded_]); o != Outcome::kWritten) return Pause(o);
  }
  last_entries_ = 0;
  for (const Job& job : writing_) {
    sync = sync || job.must_sync;
    last_entries_ += job.entries.size();
  }
  if (sync) {
    if (Outcome o = Check(wal_.Save()); o != Outcome::kWritten) return Pause(o);
  }
  failing_since_.reset();
  if (waiting_for_space_) {
    KVD_LOG(kInfo, "the disk of the log has space again");
    waiting_for_space_ = false;
    no_space_.store(false, std::memory_order_release);
  }
  {
    base::MutexLock lock(mutex_);
    unsynced_since_.store(queued_.empty() ? 0 : queued_.front().submitted.count(), std::memory_order_release);
  }
  const base::Nanos took = executor_.clock().Monotonic() - start;
  is_slow_.store(took > kFastWrite, std::memory_order_relaxed);
  slow_in_a_row_ = took > kSlowWrite ? std::min(slow_in_a_row_ + 1, kSlowSeries) : 0;
  slow_write_.store(slow_in_a_row_ == kSlowSeries ? took : base::Nanos(0), std::memory_order_relaxed);
  written_at_.store(start + took, std::memory_order_relaxed);
  if (took > kSlowSync) {
    KVD_LOG(kWarn, "slow fdatasync", {"took", absl::StrCat(took.count() / 1000000, "ms")},
            {"expected-duration", "1s"});
  } else if (slow_in_a_row_ == 1) {
    KVD_LOG(kInfo, "writes have waited for the disk of the log",
            {"took", absl::StrCat(took.count() / 1000000, "ms")});
  }

  std::vector<raft::Message> messages;
  for (Job& job : writing_) {
    std::move(job.send_after.begin(), job.send_after.end(), std::back_inserter(messages));
  }
  raft::Persisted last = writing_.back().ack;
  writing_.clear();
  encoded_ = 0;
  if (!messages.empty()) transport_.Send(std::move(messages));
  callbacks_.on_persisted(last);
  // As a task of its own, because this one may run on the thread of a caller.
  if (wal_.WantsToPrepare()) executor_.Post([this] { Prepare(); });
}

void LogWriter::Prepare() {
  log_role_.AssertHeld();
  // A job that waits must not wait for this too.
  if (failed_ || suspended_ || unsynced_since_.load(std::memory_order_acquire) != 0) return;
  Check(wal_.Prepare());
}

void LogWriter::Pause(Outcome outcome) {
  if (outcome == Outcome::kFailed) return;
  if (outcome == Outcome::kNoSpace) KVD_PROBE("log/full disk");
  no_space_.store(outcome == Outcome::kNoSpace, std::memory_order_release);
  last_entries_ = 0;  // more entries could not be written either
  // Each new job comes here too, and must not add attempts of its own.
  if (std::exchange(will_retry_, true)) return;
  executor_.PostAfter(kSpaceRetry, [this] {
    log_role_.AssertHeld();
    will_retry_ = false;
    WriteQueued();
  });
}

void LogWriter::Checkpoint(raft::SnapshotMeta marker) {
  executor_.Post([this, marker = std::move(marker)] {
    log_role_.AssertHeld();
    // Skipped while the log cannot be written: the next checkpoint covers this one.
    if (failed_ || waiting_for_space_ || !writing_.empty()) return;
    const base::Nanos begun = executor_.clock().Monotonic();
    if (Check(SaveMarker(marker)) == Outcome::kWritten) {
      checkpoints_.Observe(executor_.clock().Monotonic() - begun);
      released_ = marker.index;
      keeps_more_ = wal_.ReleaseTo(released_, keep_after_);
    } else {
      waiting_for_space_ = false;
      failing_since_.reset();
    }
  });
}

void LogWriter::KeepAfter(raft::Index index) {
  keep_after_ = index;
  if (!keeps_more_.exchange(false)) return;
  executor_.Post([this] {
    log_role_.AssertHeld();
    keeps_more_ = wal_.ReleaseTo(released_, keep_after_);
  });
}

wal::EntryIndex& LogWriter::entries() {
  return wal_.entries();
}

void LogWriter::Abandon(uint64_t sequence) {
  executor_.Post([this, sequence] { wal_.Abandon(sequence); });
}

void LogWriter::SaveCommit(raft::Index commit) {
  executor_.Post([this, commit] {
    log_role_.AssertHeld();
    if (failed_ || waiting_for_space_ || !writing_.empty() || commit <= hard_.commit) return;
    hard_entered_ = true;
    hard_.commit = commit;
    const wal::HardState hard = ToWal(hard_);
    absl::Status status = wal_.Append(&hard, {});
    if (status.ok()) status = wal_.Save();
    // If the error passes, the next job writes the index.
    if (!base::CanPass(status)) Check(status);
  });
}

void LogWriter::Finish(absl::AnyInvocable<void()> done) {
  executor_.Post([this, done = std::move(done)]() mutable {
    log_role_.AssertHeld();
    if (writing_.empty() && !failed_) {
      wal::HardState hard = ToWal(hard_);
      absl::Status status = wal_.Append(&hard, {});
      if (status.ok()) status = wal_.Sync();
      if (!status.ok()) KVD_LOG(kWarn, "the last state of the log was not written", {"error", status});
    }
    done();
  });
}

}  // namespace kvd::server
