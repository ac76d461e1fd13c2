#include "storage/engine/disk_budget.h"

#include <algorithm>
#include <utility>

#include "base/strings.h"

namespace kvd::storage {
namespace {

// More than any disk has, and far from an overflow.
constexpr uint64_t kUnlimitedBytes = uint64_t{1} << 60;
// This part of the reserve covers errors of estimates, and what is written between two checks.
constexpr int64_t kMarginPart = 16;
// Puts are admitted again once this part of the reserve is free beyond the reserve.
constexpr int64_t kRecoveryPart = 4;
// A step that can be divided borrows at most this part of the reserve.
constexpr int64_t kStepPart = 4;
// A step that returns nothing leaves this part of the reserve for puts, beyond the reserve.
constexpr int64_t kPutsPart = 2;

int64_t SignedBytes(uint64_t bytes) {
  return static_cast<int64_t>(std::min(bytes, kUnlimitedBytes));
}

// The database will write what it holds in memory, even if no further request is accepted.
int64_t FreeAfterFlush(const DiskBudget::Usage& usage) {
  return SignedBytes(usage.free_bytes) - SignedBytes(usage.unflushed_bytes);
}

// During a flush, the data are in memory and, compressed, in an unfinished file.
int64_t Footprint(const DiskBudget::Usage& usage) {
  return SignedBytes(usage.file_bytes + usage.unflushed_bytes + usage.unflushed_bytes / 2);
}

}  // namespace

DiskBudget::DiskBudget(Options options)
    : reserve_(SignedBytes(options.reserve_bytes)),
      log_segment_(SignedBytes(options.log_segment_bytes)),
      free_bytes_(std::move(options.free_bytes)) {}

void DiskBudget::Close() {
  const base::WriterLock lock(volume_mutex_);
  free_bytes_ = nullptr;
}

int64_t DiskBudget::Free() const {
  const base::ReaderLock lock(volume_mutex_);
  return SignedBytes(free_bytes_ ? free_bytes_().value_or(kUnlimitedBytes) : kUnlimitedBytes);
}

// Lost space that writes do not explain is debt, as far as a loan or the growth of the database explains it. Other
// programs have taken the rest. A debt outlasts its loan, because readers and copies keep replaced files on disk.
void DiskBudget::UpdateDebt(const Usage& before, const Usage& now) {
  const int64_t written = SignedBytes(now.written_bytes - std::min(now.written_bytes, before.written_bytes));
  const int64_t lost = FreeAfterFlush(before) - FreeAfterFlush(now) - written;
  const int64_t grown = Footprint(now) - Footprint(before) - written;
  credit_ += std::max<int64_t>(grown, 0);
  const int64_t borrowed = std::clamp(lost, -debt_, credit_);
  debt_ += borrowed;
  // A loan may have ended after the free space was measured, so it counts once more.
  const int64_t loans = running_loans_ + std::exchange(ended_loans_, 0);
  credit_ = std::min(credit_ - borrowed, loans + SignedBytes(now.unflushed_bytes));
}

int64_t DiskBudget::Level(int64_t free) const {
  return free + SignedBytes(usage_.value_or(Usage()).written_bytes);
}

bool DiskBudget::awaits_return() const {
  const base::MutexLock lock(mutex_);
  return unreturned_ > 0;
}

// Each rise of the level counts as a return. A fall is the work of others, and hides no later rise.
void DiskBudget::UpdateUnreturned(int64_t free) {
  const int64_t level = Level(free);
  unreturned_ -= std::clamp<int64_t>(level - level_, 0, unreturned_);
  level_ = level;
  // If most has come back, other programs have probably taken the rest.
  if (unreturned_ <= replaced_ / 2) unreturned_ = replaced_ = 0;
}

bool DiskBudget::AdmitsPuts(const Usage& usage) {
  // The usage may have the free space of the log's volume.
  const std::optional<int64_t> volume = awaits_return() ? std::optional(Free()) : std::nullopt;
  const base::MutexLock lock(mutex_);
  UpdateDebt(usage_.value_or(usage), usage);
  usage_ = usage;
  if (volume) UpdateUnreturned(*volume);
  const int64_t free = FreeAfterFlush(usage);
  admits_puts_ = admits_puts_ ? free + debt_ >= reserve_ && free >= reserve_ / kMarginPart
                              : free >= reserve_ + reserve_ / kRecoveryPart;
  return admits_puts_;
}

uint64_t DiskBudget::RoomForPuts() const {
  const base::MutexLock lock(mutex_);
  if (!usage_) return kUnlimitedBytes;
  return static_cast<uint64_t>(
      std::max<int64_t>(FreeAfterFlush(*usage_) + debt_ - reserve_ - log_segment_, 0));
}

uint64_t DiskBudget::MissingForFlush(uint64_t unflushed_bytes) const {
  const int64_t needed = SignedBytes(unflushed_bytes) + reserve_ / kMarginPart;
  return static_cast<uint64_t>(std::max<int64_t>(needed - Free(), 0));
}

int64_t DiskBudget::Surplus() const {
  const int64_t free = Free();
  const base::MutexLock lock(mutex_);
  const int64_t unflushed = SignedBytes(usage_.value_or(Usage()).unflushed_bytes);
  return free - unflushed - running_loans_ - reserve_ - reserve_ / kMarginPart;
}

absl::Status DiskBudget::CheckSnapshot(uint64_t bytes) const {
  const int64_t missing = SignedBytes(bytes) - Surplus();
  if (missing <= 0) return absl::OkStatus();
  return absl::ResourceExhaustedError(base::StrCat("not enough space on the disk for a snapshot: it needs ",
                                                   missing, " more bytes, because ", reserve_,
                                                   " are kept for the log and the database"));
}

int64_t DiskBudget::ForReclaim(uint64_t unflushed_bytes) {
  const int64_t volume = Free();
  {
    const base::MutexLock lock(mutex_);
    UpdateUnreturned(volume);
  }
  const int64_t free = volume - SignedBytes(unflushed_bytes) - reserve_ / kMarginPart;
  if (unreturned_bytes() > 0) return free - reserve_ - reserve_ / kPutsPart;
  const base::MutexLock lock(mutex_);
  // An offline tool reports no usage, and has no writes.
  return usage_ && admits_puts_ ? free - log_segment_ - reserve_ / kMarginPart : free;
}

uint64_t DiskBudget::ForOneStep() const {
  return static_cast<uint64_t>(std::max(Surplus(), reserve_ / kStepPart));
}

uint64_t DiskBudget::MissingToKeep(uint64_t bytes) const {
  const int64_t missing = SignedBytes(bytes) + reserve_ / kPutsPart - Surplus();
  const base::MutexLock lock(mutex_);
  return admits_puts_ && missing > 0 ? static_cast<uint64_t>(missing) : 0;
}

uint64_t DiskBudget::unreturned_bytes() const {
  const base::MutexLock lock(mutex_);
  // The log may have allocated a segment during a step.
  const bool is_clear = reserve_ > 0 && unreturned_ > log_segment_ + reserve_ / kMarginPart;
  return is_clear ? static_cast<uint64_t>(unreturned_) : 0;
}

void DiskBudget::OnNewReclaim() {
  const base::MutexLock lock(mutex_);
  if (!admits_puts_) unreturned_ = replaced_ = 0;
}

DiskBudget::Loan::Loan(DiskBudget& budget, uint64_t bytes) : budget_(budget), bytes_(SignedBytes(bytes)) {
  const int64_t free = budget_.Free();
  const base::MutexLock lock(budget_.mutex_);
  budget_.running_loans_ += bytes_;
  budget_.credit_ += bytes_;
  budget_.UpdateUnreturned(free);
  level_ = budget_.level_ + budget_.unreturned_;
}

void DiskBudget::Loan::Replaced(uint64_t old_bytes, uint64_t new_bytes) {
  const int64_t free = budget_.Free();
  if (free == SignedBytes(kUnlimitedBytes)) return;
  const base::MutexLock lock(budget_.mutex_);
  const int64_t expected = level_ + SignedBytes(old_bytes) - SignedBytes(new_bytes);
  budget_.level_ = budget_.Level(free);
  budget_.replaced_ += SignedBytes(old_bytes);
  budget_.unreturned_ =
      std::clamp<int64_t>(expected - budget_.level_, 0, budget_.unreturned_ + SignedBytes(old_bytes));
}

DiskBudget::Loan::~Loan() {
  const base::MutexLock lock(budget_.mutex_);
  budget_.running_loans_ -= bytes_;
  budget_.ended_loans_ += bytes_;
}

}  // namespace kvd::storage
