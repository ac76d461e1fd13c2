#include "storage/engine/damage.h"

#include <cstdlib>

#include "base/io_error.h"
#include "base/log.h"

namespace kvd::storage {

void Damage::Note(std::string_view error) {
  const base::MutexLock lock(mutex_);
  NoteFirst(error);
}

void Damage::NoteFirst(std::string_view error) {
  if (!error_.empty() || !failure_.empty()) return;
  error_ = error;
  KVD_LOG(kError, "the database is damaged", {"error", error}, {"advice", "check the disk"});
}

void Damage::Report(std::string_view error) {
  const DamageProbe* const probe = DamageProbe::current_;
  if (probe == nullptr) {
    KVD_LOG(kFatal, "storage engine failed; stopping", {"error", error},
            {"advice", "check the disk, then restore this member from its peers or a backup"});
    base::FlushLogging();
    std::abort();
  }
  Note(error);
  if (probe->found()) return;
  probe->damage_ = error;
  const std::string failed = failure();
  probe->status_ =
      failed.empty() ? base::WithErrno(absl::DataLossError("the database is damaged: " + std::string(error)),
                                       error_number())
                     : absl::UnavailableError("the database has had an I/O error: " + failed);
}

void Damage::NoteUnreadable(const std::string& path, int number, std::string_view error) {
  const base::MutexLock lock(mutex_);
  ++unreadable_.failed_reads;
  if (!base::CanPass(number)) {
    unreadable_.files.clear();
    errno_ = 0;
  } else if (error_.empty() || !unreadable_.files.empty()) {
    unreadable_.files.insert(path);
    errno_ = number;
  }
  NoteFirst(error);
}

Damage::Unreadable Damage::unreadable() const {
  const base::MutexLock lock(mutex_);
  return unreadable_;
}

bool Damage::ForgetUnreadable(const Unreadable& intact) {
  const base::MutexLock lock(mutex_);
  if (intact.files.empty() || unreadable_ != intact) return false;
  unreadable_.files.clear();
  error_.clear();
  errno_ = 0;
  return true;
}

int Damage::error_number() const {
  const base::MutexLock lock(mutex_);
  return errno_;
}

void Damage::Fail(std::string_view error) {
  const base::MutexLock lock(mutex_);
  if (!failure_.empty()) return;
  failure_ = error;
  KVD_LOG(kError, "the database has had an I/O error", {"error", error}, {"advice", "check the disk"});
}

std::string Damage::failure() const {
  const base::MutexLock lock(mutex_);
  return failure_;
}

void Damage::Forget() {
  const base::MutexLock lock(mutex_);
  if (unreadable_.files.empty()) error_.clear();
}

std::string Damage::error() const {
  const base::MutexLock lock(mutex_);
  return error_.empty() ? failure_ : error_;
}

}  // namespace kvd::storage
