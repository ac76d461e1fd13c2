#include "storage/reading/previous_records.h"

#include <algorithm>

#include "base/mutant.h"
#include "storage/reading/record_batch.h"
#include "storage/store_impl.h"

namespace kvd::storage {

// No pin protects the records, because each belongs to another revision. But a compaction is published before its
// sweep removes anything. So the result of a lookup is valid if this is false after it.
bool PreviousRecords::IsCompacted(int64_t revision) const {
  return revision < store_->published().compact_revision();
}

size_t PreviousRecords::Add(size_t number, const Event& event) {
  if (event.is_create()) return 0;
  const int64_t revision = event.revision.main - (KVD_MUTANT("prev_kv_of_itself") ? 0 : 1);
  const auto index = store_->index().Read();
  const KeyVersion* const version = index->Find(event.key, revision);
  if (version == nullptr || version->tombstone || IsCompacted(revision)) return 0;
  wanted_.push_back({number, revision});
  versions_.push_back(*version);
  return version->record_bytes;
}

void PreviousRecords::Read(size_t end,
                           absl::FunctionRef<void(size_t number, std::string_view record)> use) const {
  const auto count =
      static_cast<size_t>(std::partition_point(wanted_.begin(), wanted_.end(),
                                               [end](const Wanted& w) { return w.number < end; }) -
                          wanted_.begin());
  std::vector<bool> found(count);
  ReadRecords(store_->engine(), {versions_.data(), count}, /*keep_cached=*/true,
              [&](size_t i, std::string_view record) {
                found[i] = true;
                use(wanted_[i].number, record);
              });
  for (size_t i = 0; i < count; ++i) {
    if (!found[i] && !IsCompacted(wanted_[i].revision)) return ReportMissingRecord(store_->engine());
  }
}

}  // namespace kvd::storage
