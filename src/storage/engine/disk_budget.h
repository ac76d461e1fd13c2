// Divides the free disk space of a member between writes and optional work (docs/decisions/0010-full-disk.md).
// Optional work asks before each of its steps:
//
//  - Work that keeps what it writes gets only the space above the reserve.
//  - A reclaim returns more than it writes, so it may borrow a part of the reserve. Puts are not refused for that.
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
  // What the volume lacks for a flush; 0: it fits.
  uint64_t MissingForFlush(uint64_t unflushed_bytes) const;

  // --- Optional work. Both amounts can be negative. ---
  // The space above the reserve, the unflushed data and the loans.
  int64_t Surplus() const;
  // kResourceExhausted if a snapshot cannot take so many more bytes.
  absl::Status CheckSnapshot(uint64_t bytes) const;
  // What a step of a reclaim may write.
  int64_t ForReclaim(uint64_t unflushed_bytes) const;

  // Exists while a compaction or a step of a reclaim runs, which writes at most `bytes`.
  class Loan {
   public:
    Loan(DiskBudget& budget, uint64_t bytes);
    ~Loan();
    Loan(const Loan&) = delete;
    Loan& operator=(const Loan&) = delete;

   private:
    DiskBudget& budget_;
    const int64_t bytes_;
  };

 private:
  int64_t Free() const;
  void UpdateDebt(const Usage& before, const Usage& now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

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
  int64_t credit_ ABSL_GUARDED_BY(mutex_) = 0;  // by how much the debt may still grow
};

}  // namespace kvd::storage
