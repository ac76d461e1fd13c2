// Divides the free disk space of a member between writes and optional work (docs/decisions/0010-full-disk.md).
// Optional work asks before each of its steps:
//
//  - Work that keeps what it writes gets only the space above the reserve.
//  - A reclaim returns more than it writes, so it may borrow a part of the reserve. Puts are not refused for that.
//    It borrows nothing while the space of replaced files has not come back, as under a snapshot of the volume.
//
// Thread-safety: thread-safe. Ownership: shared by the databases of a member. All sizes are in bytes. An unknown free
// space counts as unlimited.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "base/mutex.h"

namespace kvd::storage {

class DiskBudget {
 public:
  struct Options {
    uint64_t reserve_bytes = 0;
    uint64_t log_segment_bytes = 0;  // the part of the reserve that the log can take at any moment
    // Of the volume of the database. It is called on any thread, until Close.
    std::function<std::optional<uint64_t>()> free_bytes = nullptr;
  };
  explicit DiskBudget(Options options);
  // Waits for running calls of `free_bytes`. The free space is unknown from then on.
  void Close();

  // --- Writes. ---
  struct Usage {
    uint64_t free_bytes = 0;
    uint64_t file_bytes = 0;       // of the database
    uint64_t unflushed_bytes = 0;  // of the database
    uint64_t written_bytes = 0;  // an upper bound of the space that all writes so far have taken; only grows
  };
  // Whether the member takes puts. To be called several times a second.
  bool AdmitsPuts(const Usage& usage);
  // What puts can still take before they are refused, as of the last AdmitsPuts. Optional work does not lower it.
  uint64_t RoomForPuts() const;
  // What the volume lacks for a flush; 0: it fits.
  uint64_t MissingForFlush(uint64_t unflushed_bytes) const;

  // --- Optional work. Both amounts can be negative. ---
  // The space above the reserve, the unflushed data and the loans.
  int64_t Surplus() const;
  // kResourceExhausted if a snapshot cannot take so many more bytes.
  absl::Status CheckSnapshot(uint64_t bytes) const;
  // What a step of a reclaim may write.
  int64_t ForReclaim(uint64_t unflushed_bytes);
  // The size for a step that can be divided. It borrows little, since only its end shows whether it returns that.
  uint64_t ForOneStep() const;
  // What the volume lacks for a step that is known to return none of these bytes. 0 while puts are refused anyway.
  uint64_t MissingToKeep(uint64_t bytes) const;
  // The space of replaced files that has not come back, if that limits ForReclaim; otherwise 0.
  uint64_t unreturned_bytes() const;
  // While puts are refused anyway, each new reclaim finds out again whether its steps return space.
  void OnNewReclaim();

  // Exists while a compaction or a step of a reclaim runs, which writes at most `bytes`.
  class Loan {
   public:
    Loan(DiskBudget& budget, uint64_t bytes);
    ~Loan();
    Loan(const Loan&) = delete;
    Loan& operator=(const Loan&) = delete;

    // Since the loan began, files of `new_bytes` have replaced files of `old_bytes`, whose space should come back.
    void Replaced(uint64_t old_bytes, uint64_t new_bytes);

   private:
    DiskBudget& budget_;
    const int64_t bytes_;
    int64_t level_ = 0;  // Level and unreturned_ together, at the beginning
  };

 private:
  int64_t Free() const;
  void UpdateDebt(const Usage& before, const Usage& now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // The free space as if no request had written anything. It is rather too high than too low.
  int64_t Level(int64_t free) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool awaits_return() const;
  void UpdateUnreturned(int64_t free) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const int64_t reserve_;
  const int64_t log_segment_;
  mutable base::SharedMutex volume_mutex_;
  std::function<std::optional<uint64_t>()> free_bytes_ ABSL_GUARDED_BY(volume_mutex_);

  mutable base::Mutex mutex_;
  std::optional<Usage> usage_ ABSL_GUARDED_BY(mutex_);  // of the last AdmitsPuts
  bool admits_puts_ ABSL_GUARDED_BY(mutex_) = true;
  int64_t running_loans_ ABSL_GUARDED_BY(mutex_) = 0;
  int64_t ended_loans_ ABSL_GUARDED_BY(mutex_) = 0;  // since the last AdmitsPuts
  // The space that deletions and reclaims have taken and not returned yet.
  int64_t debt_ ABSL_GUARDED_BY(mutex_) = 0;
  int64_t credit_ ABSL_GUARDED_BY(mutex_) = 0;      // by how much the debt may still grow
  int64_t replaced_ ABSL_GUARDED_BY(mutex_) = 0;    // by steps, since space last came back
  int64_t unreturned_ ABSL_GUARDED_BY(mutex_) = 0;  // the part of that which has not become free
  int64_t level_ ABSL_GUARDED_BY(mutex_) = 0;       // at the last update of unreturned_
};

}  // namespace kvd::storage
