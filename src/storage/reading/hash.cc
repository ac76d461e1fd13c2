// etcd's HashKV: the CRC-32C of the bucket's name, followed by each revision key and its record, in order.
//
// The requested revision R and the compact revision C decide which records are hashed. The progress of a
// sweep does not matter.
//   - Records after R are not hashed.
//   - Records after C, up to R, are all hashed.
//   - Records up to C are hashed if they are live at R ("keep" in etcd). If nothing is live at R, etcd hashes
//     everything that its compaction has left, which is what was live at C.
//   - Tombstones up to C are not hashed. From 3.5.16 on, compactions of etcd keep a tombstone exactly at C,
//     but the hash skips it, so that members of all releases agree.
//   - Of the raised revisions (IsRaisedRevision) up to C, the last one up to R is live at R.
//   - For a negative R no record is hashed, only the bucket's name.
//
// For R = C, the answer is the hash of the compaction (compaction_hash.h), if this process has made it. The
// rules above then apply with the compact revision before it as C.
#include "base/check.h"
#include "base/crc32c.h"
#include "base/mix_bits.h"
#include "storage/reading/history_pass.h"
#include "storage/store_impl.h"

namespace kvd::storage {
namespace {

constexpr std::string_view kBucket = "key";

// What a hash reads. The pins keep the versions in the index that decide which compacted records are hashed.
struct HashView : View {
  Pins::Pin compact_pin;
  Tally records;  // of the history, up to read_revision
};

std::optional<HashView> OpenHashView(const StoreImpl& store, int64_t revision, StoreError* error) {
  const HistoryCensus::BetweenRemovals census(store.history_census());
  const PublishedState::Frozen frozen(store.published());
  std::optional<View> opened = frozen.MakeView(revision, error);
  if (!opened) return std::nullopt;
  HashView view{*std::move(opened), {}, {}};
  if (view.compact >= 0) view.compact_pin = store.published().pins().Add(view.compact);
  HistoryCensus::Snapshot history = census.UpTo(view.read_revision, store.engine());
  view.snapshot = std::move(history.engine);
  view.records = history.records;
  return view;
}

bool AnyLive(const StoreImpl& store, const View& view) {
  if (store.index().LastRaised(view.read_revision) > 0) return true;
  bool any = false;
  store.index().ForEachLive(view, base::KeyInterval::All(), [&any](std::string_view, const KeyVersion&) {
    any = true;
    return false;
  });
  return any;
}

// Continues `crc` with the records up to revision `last`. Of the records up to `compact`, it takes only those
// that are live at `keep_at`. It reads on to the revision of the view, for which the number of records is known.
uint32_t HashRecords(const StoreImpl& store, const HashView& view, int64_t last, int64_t compact,
                     int64_t keep_at, uint32_t crc) {
  const int64_t raised = store.index().LastRaised(keep_at);
  auto it = store.engine().NewIterator({.lower = TableKey(Table::kRevision, {}),
                                        .upper = RevisionTableKey({view.read_revision + 1, 0}, false),
                                        .snapshot = view.snapshot.get(),
                                        .keep_cached = false});
  const auto is_kept = [&](Revision at, bool tombstone, std::string_view stored) {
    if (tombstone) return false;
    if (IsRaisedRevision(stored, tombstone)) return at.main == raised;
    StoredRecord record;
    KVD_CHECK(DecodeStored(stored, &record), "a stored record does not decode");
    const auto index = store.index().Read();
    const KeyVersion* kept = index->Find(record.kv.key, keep_at);
    return kept != nullptr && kept->revision() == at;
  };
  HistoryPass records(store.engine(), view.snapshot.get());
  Tally read;
  for (; it->Valid(); it->Next()) {
    std::string_view key = it->key().substr(1);
    Revision at;
    bool tombstone;
    KVD_CHECK(DecodeRevisionKey(key, &at, &tombstone), "a stored revision does not decode");
    read.Add(at.main);
    if (at.main > last || (at.main <= compact && !is_kept(at, tombstone, it->value()))) {
      records.Skip(it->value());
      continue;
    }
    crc = base::Crc32c(crc, key);
    records.Use(it->value(), [&crc](std::string_view record) { crc = base::Crc32c(crc, record); });
  }
  CheckComplete(store.engine(), "hash", read, view.records);
  return crc;
}

// HashKV at the revision of the view.
uint32_t HashHistory(const StoreImpl& store, const HashView& view) {
  const bool keeps_any = view.compact >= 0 && AnyLive(store, view);
  return HashRecords(store, view, view.read_revision, view.compact,
                     keeps_any ? view.read_revision : view.compact, base::Crc32c(0, kBucket));
}

uint32_t HashLatestRecords(const StoreImpl& store, const View& view) {
  uint32_t crc = 0;
  store.ForEachLatestRecord(view, "hash of the latest records",
                            [&](std::string_view key, std::string_view stored, const StoredRecord&) {
                              crc = base::Crc32c(crc, key);
                              UseRecord(
                                  store.engine(), stored, view.snapshot.get(),
                                  [&crc](std::string_view record) { crc = base::Crc32c(crc, record); },
                                  Caching::kSkip);
                            });
  return crc;
}

}  // namespace

absl::AnyInvocable<uint64_t()> Store::OpenFullHash() const {
  // The views are destroyed before the store that they pin.
  struct Views {
    std::shared_ptr<StoreImpl> store;
    View latest;
    HashView history;
  };
  std::shared_ptr<StoreImpl> impl = Impl();
  StoreError error = StoreError::kNone;
  View latest = impl->OpenCompleteView();
  std::optional<HashView> history = OpenHashView(*impl, 0, &error);
  if (!latest.latest_complete || !history) return nullptr;
  return [views = Views{std::move(impl), std::move(latest), *std::move(history)}] {
    return base::MixNext(HashHistory(*views.store, views.history),
                         HashLatestRecords(*views.store, views.latest));
  };
}

HashResult Store::HashKv(int64_t revision) const {
  std::shared_ptr<StoreImpl> impl = Impl();
  HashResult result;
  result.current_revision = impl->published().revision();
  std::optional<CompactionHash> compaction;
  if (revision > 0) compaction = impl->compaction_hashes().Find(revision);
  if (compaction && compaction->hash) {
    result.hash = *compaction->hash;
    result.compact_revision = compaction->previous;
    result.hash_revision = revision;
    result.of_compaction = true;
    return result;
  }
  std::optional<HashView> view = OpenHashView(*impl, revision, &result.error);
  if (!view) return result;
  result.current_revision = view->current;
  result.compact_revision = view->compact;
  result.hash_revision = revision < 0 ? revision : view->read_revision;
  result.hash = base::Crc32c(0, kBucket);
  if (revision < 0) return result;
  if (compaction) {
    // The view is at the compact revision, since MakeView refuses older ones.
    result.of_compaction = true;
    result.compact_revision = compaction->previous;
    result.hash =
        HashRecords(*impl, *view, compaction->previous, compaction->previous, revision, result.hash);
    result.hash = base::CombineCrc32c(result.hash, compaction->added_crc, compaction->added_bytes);
    if (!DamageProbe::Found()) impl->compaction_hashes().SetHash(revision, result.hash);
    return result;
  }
  result.hash = HashHistory(*impl, *view);
  return result;
}

}  // namespace kvd::storage
