#include "storage/reading/latest_cursor.h"

#include "base/protobuf_wire.h"
#include "storage/reading/stepping.h"
#include "storage/store_impl.h"

namespace kvd::storage {
namespace {

// Faster than DecodeKeyValue, because the field comes before the value.
int64_t ModRevisionOf(std::string_view record) {
  constexpr uint32_t kModRevisionField = 3;
  for (base::FieldReader fields(record); fields.Next();) {
    if (fields.field() == kModRevisionField) return static_cast<int64_t>(fields.varint());
  }
  return 0;
}

}  // namespace

bool LatestCursor::Find(std::string_view key, const KeyVersion& version, bool keep_cached,
                        absl::FunctionRef<void(std::string_view record)> use) {
  if (version.replaced) return false;
  const bool may_be_in_table = !version.large && !interval_.is_single();
  const bool reached = may_be_in_table && StepTo(iterator_.get(), key);
  if (reached && UseIfAt(key, version.mod_main, use)) return true;
  const LatestRecords::Found recent = store_.latest().Find(key);
  if (recent.answer == LatestRecords::Answer::kLive && recent.mod_revision == version.mod_main) {
    use(recent.record.view());
    return true;
  }
  if (!may_be_in_table || reached || recent.answer != LatestRecords::Answer::kUnknown) return false;
  Seek(key, keep_cached);
  return UseIfAt(key, version.mod_main, use);
}

void LatestCursor::Seek(std::string_view key, bool keep_cached) {
  if (iterator_ == nullptr) {
    iterator_ = store_.engine().NewIterator(
        {.lower = TableKey(Table::kLatest, key),
         .upper = interval_.is_open() ? TableEnd(Table::kLatest) : TableKey(Table::kLatest, interval_.end()),
         .keep_cached = keep_cached,
         .short_scan = true,
         .seek_to_first = false,
         .most_skipped = kStepsPerSeek});
  }
  iterator_->Seek(TableKey(Table::kLatest, key));
}

bool LatestCursor::UseIfAt(std::string_view key, int64_t revision,
                           absl::FunctionRef<void(std::string_view)> use) const {
  if (!iterator_->Valid() || iterator_->key().substr(1) != key) return false;
  const std::string_view stored = iterator_->value();
  if (IsReference(stored) || ModRevisionOf(stored) != revision) return false;
  use(stored);
  return true;
}

}  // namespace kvd::storage
