// What happens when a database turns out to be damaged. The read gives an incomplete result: an iterator becomes
// invalid, and Engine::Get finds nothing. Such a result must not reach a client, so the reader asks a probe:
//
//   const DamageProbe probe;
//   store.Range(args, &result);
//   if (probe.found()) return Error::kDamaged;
//
// Without a probe the process aborts. So a reader that does not check cannot return a wrong result. A cursor or an
// image that has met damage must not be read further.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "base/mutex.h"

namespace kvd::storage {

// Belongs to the thread that has created it. Of nested probes, only the innermost one learns of damage.
class DamageProbe {
 public:
  DamageProbe() : outer_(std::exchange(current_, this)) {}
  ~DamageProbe() { current_ = outer_; }
  DamageProbe(const DamageProbe&) = delete;
  DamageProbe& operator=(const DamageProbe&) = delete;

  bool found() const { return damage_.has_value(); }
  // The first error.
  const std::optional<std::string>& damage() const { return damage_; }
  // The same as kDataLoss, with the error number of a failed read (base/io_error.h). kUnavailable after Damage::Fail.
  absl::Status status() const { return status_; }
  // Whether the innermost probe of this thread has found damage.
  static bool Found() { return current_ != nullptr && current_->found(); }

 private:
  friend class Damage;
  static inline thread_local const DamageProbe* current_ = nullptr;
  const DamageProbe* const outer_;
  mutable std::optional<std::string> damage_;
  mutable absl::Status status_;
};

// The damage that is known of one database. Thread-safe.
class Damage {
 public:
  // The files that the system has failed to read. Their bytes may be intact.
  struct Unreadable {
    std::set<std::string> files;  // paths
    uint64_t failed_reads = 0;
    bool operator==(const Unreadable&) const = default;
  };

  // For work that no caller waits for. Only the first error is logged and kept.
  void Note(std::string_view error);
  // As Note, and tells the thread's probe.
  void Report(std::string_view error);
  // For an error of the system that says nothing about the stored bytes, such as a failed sync. The database has to
  // be opened again. Notes after it are taken for its consequences.
  void Fail(std::string_view error);
  // As Note, for a read that has failed with the error `number`. Later notes are taken for its consequences. If
  // `number` is one that cannot pass, or 0 for a wrong checksum, the damage is certain, and unreadable() is empty.
  void NoteUnreadable(const std::string& path, int number, std::string_view error);
  // Empty unless these files are the only known cause of error().
  Unreadable unreadable() const;
  // These files have proved intact. False, without a change, if another read has failed meanwhile.
  bool ForgetUnreadable(const Unreadable& intact);
  // The damaged files are gone. No effect while files are unreadable.
  void Forget();
  // The first error of either kind; empty if none is known.
  std::string error() const;
  // The first error of Fail; empty if there is none.
  std::string failure() const;
  // That of the last failed read while files are unreadable; otherwise 0.
  int error_number() const;

 private:
  void NoteFirst(std::string_view error) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  mutable base::Mutex mutex_;
  Unreadable unreadable_ ABSL_GUARDED_BY(mutex_);
  int errno_ ABSL_GUARDED_BY(mutex_) = 0;
  std::string error_ ABSL_GUARDED_BY(mutex_);
  std::string failure_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::storage
