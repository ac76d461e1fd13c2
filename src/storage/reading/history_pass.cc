#include "storage/reading/history_pass.h"

#include <string>

#include "base/check.h"
#include "storage/records.h"
#include "storage/stored_record.h"

namespace kvd::storage {

void HistoryPass::Use(std::string_view stored, absl::FunctionRef<void(std::string_view record)> use) {
  if (!IsReference(stored)) return use(stored);
  if (large_ == nullptr) large_ = IterateLargeRecords(engine_, snapshot_);
  const std::string key = ReferencedKey(stored);
  const auto found = [&] { return large_->Valid() && large_->key() == key; };
  if (is_before_next_) large_->Next();
  if (!is_before_next_ || !found()) large_->Seek(key);
  is_before_next_ = found();
  if (is_before_next_) return use(large_->value());
  engine_.damage().Report("the engine does not have a large record");
}

void HistoryPass::Skip(std::string_view stored) {
  if (IsReference(stored)) is_before_next_ = false;
}

}  // namespace kvd::storage
