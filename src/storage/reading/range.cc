// Store's functions for range requests.
#include <optional>
#include <utility>

#include "base/check.h"
#include "base/protobuf_wire.h"
#include "storage/reading/range_reader.h"
#include "storage/store_impl.h"

namespace kvd::storage {
namespace {

// Writes wait for the index while VisitSpace looks at this many versions of keys.
constexpr size_t kVersionsPerVisit = 512;

// The fast path for the latest record of a single key: a lookup in memory, else one in the engine, and none
// in the index. Returns false, and leaves *result unchanged, if the request or the key needs the general
// path.
bool GetLatest(const StoreImpl& store, const RangeArgs& args, OpResult* result) {
  const bool plain = args.range_end.empty() && args.revision <= 0 && !args.keys_only && !args.count_only &&
                     !HasFilters(args);
  if (!plain) return false;
  int64_t revision = store.published().revision();
  LatestRecords::Found found = store.latest().Find(args.key);
  if (found.answer == LatestRecords::Answer::kDeleted) return false;
  if (found.answer == LatestRecords::Answer::kLive) {
    if (found.mod_revision > revision) return false;  // its batch is being published
    result->body.reserve(found.record.view().size() + kSpareBytes);
    base::AppendBytesField(result->body, kKvsField, found.record.view());
  } else {
    bool current = false;
    store.engine().Get(TableKey(Table::kLatest, args.key), [&](std::string_view stored) {
      StoredRecord latest;
      KVD_CHECK(DecodeStored(stored, &latest), "a stored record does not decode");
      if (latest.kv.mod_revision > revision) return;
      // No pin protects a large record: a sweep may have removed it.
      current = TryUseRecord(store.engine(), stored, nullptr, [&](std::string_view record) {
        result->body.reserve(record.size() + kSpareBytes);
        base::AppendBytesField(result->body, kKvsField, record);
        store.latest().Remember(found, record);
      });
    });
    if (!current) return false;
  }
  base::AppendInt64Field(result->body, 4, 1);
  result->revision = revision;
  result->count = 1;
  return true;
}

}  // namespace

void Store::Range(const RangeArgs& args, OpResult* result) const {
  std::shared_ptr<StoreImpl> impl = Impl();
  impl->stats().ranges.Add();
  if (GetLatest(*impl, args, result)) return;
  std::optional<IntervalView> view = impl->OpenIntervalView(args, /*with_bytes=*/false, &result->error);
  if (!view) {
    result->revision = impl->published().revision();
    return;
  }
  RangeReader reader(*impl, *std::move(view), args);
  reader.AppendAll(&result->body);
  result->revision = reader.header_revision();
  result->count = reader.count();
  result->more = reader.more();
}

std::unique_ptr<RangeCursor> Store::OpenRange(const RangeArgs& args, StoreError* error) const {
  std::shared_ptr<StoreImpl> impl = Impl();
  impl->stats().ranges.Add();
  const base::KeyInterval interval = base::KeyInterval::FromRequest(args.key, args.range_end);
  std::optional<IntervalView> view = impl->OpenIntervalView(args, ListsAllRecords(interval, args), error);
  if (!view) return nullptr;
  return std::make_unique<RangeReader>(*impl, *std::move(view), args, impl);
}

RangeCost Store::EstimateRange(const RangeArgs& args) const {
  if (args.range_end.empty()) return {.keys_before = 1, .keys_given = 1};
  const std::shared_ptr<StoreImpl> impl = Impl();
  RangeCost cost = impl->index().CostOf(args, /*with_bytes=*/false);
  cost.keys_before += impl->index().unpublished();
  return cost;
}

size_t Store::RecordBytes(std::string_view key) const {
  return static_cast<size_t>(Impl()->index().CostOf({.key = key}, /*with_bytes=*/true).bytes);
}

int64_t Store::LiveBytes(const base::KeyInterval& interval) const {
  return Impl()->index().Read()->SumLive(interval).bytes;
}

int64_t Store::HistoryBytes(const base::KeyInterval& interval) const {
  return Impl()->index().Read()->SumLive(interval).old_bytes;
}

bool Store::VisitSpace(const base::KeyInterval& interval, std::string* resume,
                       absl::FunctionRef<void(std::string_view key, const KeySpace& space)> visit) const {
  std::shared_ptr<StoreImpl> impl = Impl();
  const std::string from = std::exchange(*resume, {});
  return impl->index().Read()->WalkVersions(
      interval, from, kVersionsPerVisit,
      [&visit](std::string_view key, absl::Span<const KeyVersion> versions) {
        KeySpace space;
        for (const KeyVersion& version : versions) {
          ++space.old_versions;
          space.old_bytes += version.record_bytes;
        }
        if (!versions.empty() && !versions.back().tombstone) {
          space.keys = 1;
          space.bytes = versions.back().record_bytes;
          space.old_versions -= 1;
          space.old_bytes -= space.bytes;
        }
        visit(key, space);
      },
      resume);
}

bool Store::GetAt(std::string_view key, int64_t revision, std::string* record) const {
  std::shared_ptr<StoreImpl> impl = Impl();
  StoreError error;
  std::optional<View> view = impl->OpenView(revision, &error);
  if (!view) return false;
  std::optional<KeyVersion> version = impl->index().FindLive(*view, key);
  if (!version) return false;
  impl->Fetch(*view, *version, [record](std::string_view bytes) { record->append(bytes); });
  return true;
}

}  // namespace kvd::storage
