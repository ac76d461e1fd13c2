// Opening a store: builds the published state and the index from the engine's tables.
#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "base/executor.h"
#include "base/io_error.h"
#include "base/log.h"
#include "base/sites.h"
#include "storage/compaction/sweeper.h"
#include "storage/history_gaps.h"
#include "storage/history_loader.h"
#include "storage/store_impl.h"
#include "storage/writing/latest_repair.h"

namespace kvd::storage {
namespace {

absl::Status Damaged(std::string_view what) {
  return absl::DataLossError("storage: " + std::string(what) + "; the database is damaged");
}

constexpr std::string_view kScanIncomplete = "records of the history are missing or cannot be read";

bool DecodeHistory(const EngineIterator& at, Revision* revision, bool* tombstone, StoredRecord* record) {
  return DecodeRevisionKey(at.key().substr(1), revision, tombstone) && DecodeStored(at.value(), record);
}

// The sub revision of a latest record, until the history gives the real one.
constexpr uint32_t kSubNotFound = UINT32_MAX;

// The latest records that the history lacks. Empty if the history has another version of one of their keys.
std::vector<OrphanedRecord> FindOrphans(const KeyIndex& index) {
  std::vector<OrphanedRecord> orphans;
  bool has_versions = false;
  std::string unused;
  index.WalkVersions(
      base::KeyInterval::All(), {}, SIZE_MAX,
      [&](std::string_view key, absl::Span<const KeyVersion> versions) {
        if (versions.back().mod_sub != kSubNotFound) return;
        orphans.push_back({std::string(key), versions.back().mod_main});
        has_versions |= versions.size() > 1;
      },
      &unused);
  if (has_versions) orphans.clear();
  return orphans;
}

// Builds the index from the tables kLatest and kRevision. If they disagree, the result is an error, and
// *orphans has the latest records that the history lacks.
absl::Status LoadIndex(StoreImpl& store, const MetaState& state, std::vector<OrphanedRecord>* orphans) {
  Engine& engine = store.engine();
  HistoryCensus& census = store.history_census();
  engine.PauseCompactions(true);
  absl::Cleanup resume_compactions = [&engine] { engine.PauseCompactions(false); };
  // The list cache is still empty, so the loader may use that much memory.
  HistoryLoader history(engine, store.background(), store.options().list_cache_bytes);
  census.Reset(state.compact_revision);  // its lock comes before that of the index
  const auto index = store.index().Change();
  index->Clear();
  std::vector<int64_t> raised_revisions;
  // First the live keys, in key order. The history then adds their older versions and the deleted keys.
  int64_t live = 0;
  bool leased = false;
  auto latest = engine.NewIterator({.lower = TableKey(Table::kLatest, {}),
                                    .upper = TableEnd(Table::kLatest),
                                    .snapshot = nullptr,
                                    .keep_cached = false});
  for (; latest->Valid(); latest->Next()) {
    StoredRecord record;
    if (!DecodeStored(latest->value(), &record)) return Damaged("a latest record does not decode");
    KeyVersion version{.mod_main = record.kv.mod_revision,
                       .create_main = record.kv.create_revision,
                       .version = record.kv.version,
                       .mod_sub = kSubNotFound,
                       .leased = record.kv.lease != 0,
                       .large = record.large};
    version.set_record_bytes(record.record_size);
    index->LoadLatest(latest->key().substr(1), version,
                      record.large ? kNotHashed : HashOfRecord(latest->value()));
    ++live;
  }
  latest.reset();
  HistoryGaps gaps(engine, state.compact_revision);
  int64_t revision = 0;
  uint64_t records = 0;  // of `revision`
  for (HistoryLoader::Chunk chunk; !chunk.last;) {
    chunk = history.Next();
    if (chunk.damaged) return Damaged("a record of the history does not decode");
    std::string_view keys = chunk.keys;
    for (const auto& [version, key_size, hash, raised] : chunk.records) {
      if (version.mod_main > state.revision) return Damaged("the history goes beyond the current revision");
      if (!gaps.Next(version.revision())) return Damaged(kScanIncomplete);
      if (version.mod_main != revision && records > 0) census.Add(revision, std::exchange(records, 0));
      revision = version.mod_main;
      ++records;
      if (raised) {
        raised_revisions.push_back(version.mod_main);
      } else {
        index->LoadVersion(keys.substr(0, key_size), version, hash);
      }
      leased |= version.leased;
      keys.remove_prefix(key_size);
    }
  }
  if (records > 0) census.Add(revision, records);
  if (!gaps.Finish(state.revision)) return Damaged(kScanIncomplete);
  const bool found_all = index->FinishLoad();
  if (!found_all && index->live_keys() == live) *orphans = FindOrphans(*index);
  if (!found_all || index->live_keys() != live) return Damaged("the history and the latest records disagree");
  if (gaps.first_missing() != 0) {
    KVD_LOG(kWarn,
            "the history lacks revisions that are not compacted; the data may come from an incomplete backup",
            {"first-missing-revision", gaps.first_missing()}, {"compact-revision", state.compact_revision});
  }
  store.index().SetLoaded(std::move(raised_revisions), leased);
  return absl::OkStatus();
}

void LoadTableCensus(Engine& engine, TableCensus& census) {
  for (const Table table : TableCensus::kTables) {
    auto it = engine.NewIterator(
        {.lower = TableKey(table, {}), .upper = TableEnd(table), .snapshot = nullptr, .keep_cached = false});
    for (; it->Valid(); it->Next()) census.Put(table, it->key().substr(1));
  }
  census.Publish();
}

// Adds the changes to the table kLatest that a crash has lost, from the history.
absl::Status RestoreLatest(Engine& engine, const MetaState& state) {
  const int64_t current_revision = state.revision;
  std::string bytes;
  int64_t through = current_revision;
  const bool marked = engine.Get(TableKey(Table::kMeta, kLatestThroughKey), &bytes);
  if (marked && !DecodeRevisionMark(bytes, &through))
    return Damaged("the mark of the latest records does not decode");
  if (marked && through >= current_revision) return absl::OkStatus();

  std::map<std::string, std::string> latest;  // engine key -> stored record; empty: deleted
  auto history = engine.NewIterator({.lower = RevisionTableKey({through + 1, 0}, false),
                                     .upper = TableEnd(Table::kRevision),
                                     .snapshot = nullptr,
                                     .keep_cached = false});
  HistoryGaps gaps(engine, std::max(through, state.compact_revision));
  for (; history->Valid(); history->Next()) {
    Revision revision;
    bool tombstone;
    StoredRecord record;
    if (!DecodeHistory(*history, &revision, &tombstone, &record)) {
      return Damaged("a record of the history does not decode");
    }
    if (!gaps.Next(revision)) return Damaged(kScanIncomplete);
    if (IsRaisedRevision(history->value(), tombstone)) continue;
    latest[TableKey(Table::kLatest, record.kv.key)].assign(tombstone ? std::string_view() : history->value());
  }
  history.reset();
  if (!gaps.Finish(current_revision) || DamageProbe::Found()) return Damaged(kScanIncomplete);
  if (!latest.empty()) KVD_PROBE("storage/latest records restored from the history");
  const std::unique_ptr<WriteBatch> batch = engine.NewBatch();
  for (const auto& [key, record] : latest) {
    if (record.empty()) {
      batch->Delete(key);
    } else {
      batch->Put(key, record);
    }
  }
  batch->Put(TableKey(Table::kMeta, kLatestThroughKey), EncodeRevisionMark(current_revision));
  engine.Write(*batch);
  return absl::OkStatus();
}

void ResumeSweep(StoreImpl& store) {
  const int64_t compacted = store.published().compact_revision();
  int64_t swept = -1;
  std::string bytes;
  if (store.engine().Get(TableKey(Table::kMeta, kSweptRevisionKey), &bytes))
    DecodeRevisionMark(bytes, &swept);
  if (swept >= compacted) return;
  KVD_PROBE("storage/interrupted sweep resumed");
  store.sweeper().Request(compacted, {});
}

absl::Status LoadStore(StoreImpl& store) {
  Engine& engine = store.engine();
  base::Nanos start = store.background().clock().Monotonic();
  MetaState state;
  std::string bytes;
  if (engine.Get(TableKey(Table::kMeta, kStateKey), &bytes) && !DecodeState(bytes, &state)) {
    return Damaged("the record of the applied state is not one of this format");
  }
  std::string conf_state;
  engine.Get(TableKey(Table::kMeta, kConfStateKey), &conf_state);
  if (absl::Status restored = RestoreLatest(engine, state); !restored.ok()) return restored;

  std::vector<OrphanedRecord> orphans;
  absl::Status loaded = LoadIndex(store, state, &orphans);
  if (!orphans.empty() && !DamageProbe::Found() &&
      DeleteOrphanedRecords(engine, orphans, state.compact_revision)) {
    KVD_LOG(kWarn, "removed deleted keys that an interrupted compaction had left in the database",
            {"keys", orphans.size()}, {"compact-revision", state.compact_revision});
    loaded = LoadIndex(store, state, &orphans);
  }
  if (!loaded.ok()) return loaded;
  LoadTableCensus(engine, store.table_census());
  store.Begin(state, conf_state);
  if (!engine.on_trial()) ResumeSweep(store);

  const int64_t keys = store.index().Read()->live_keys();
  auto took = store.background().clock().Monotonic() - start;
  KVD_LOG(kInfo, "opened the store", {"revision", state.revision},
          {"compact-revision", state.compact_revision}, {"applied-index", state.applied_index},
          {"keys", keys}, {"took-ms", static_cast<int64_t>(took.count() / 1'000'000)});
  return absl::OkStatus();
}

}  // namespace

absl::Status Store::EndTrial() {
  const std::shared_ptr<StoreImpl> impl = Impl();
  if (!impl->engine().on_trial()) return absl::OkStatus();
  absl::Status ended = impl->engine().EndTrial();
  if (ended.ok()) ResumeSweep(*impl);
  return ended;
}

absl::StatusOr<std::unique_ptr<Store>> Store::Open(std::unique_ptr<Engine> engine, base::Executor& background,
                                                   const StoreOptions& options) {
  auto impl = std::make_shared<StoreImpl>(std::move(engine), background, options);
  const DamageProbe probe;
  absl::Status status = LoadStore(*impl);
  // The engine also knows what the thread of the HistoryLoader has found.
  if (const std::string failure = impl->engine().damage().failure(); !failure.empty())
    return absl::UnavailableError("storage: " + failure);
  if (const std::string error = impl->engine().damage().error(); !error.empty())
    return base::WithErrno(Damaged(error), impl->engine().damage().error_number());
  if (!status.ok()) return status;
  return std::unique_ptr<Store>(new Store(std::move(impl)));
}

}  // namespace kvd::storage
