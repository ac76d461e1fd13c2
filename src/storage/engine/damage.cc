#include "storage/engine/damage.h"

#include <cstdlib>

#include "base/log.h"

namespace kvd::storage {

absl::Status DamageProbe::status() const {
  return damage_ ? absl::DataLossError("the database is damaged: " + *damage_) : absl::OkStatus();
}

void Damage::Note(std::string_view error) {
  const base::MutexLock lock(mutex_);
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
  if (!probe->found()) probe->damage_ = error;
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
  error_.clear();
}

std::string Damage::error() const {
  const base::MutexLock lock(mutex_);
  return error_.empty() ? failure_ : error_;
}

}  // namespace kvd::storage
