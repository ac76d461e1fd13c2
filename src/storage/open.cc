// Opening a store: builds the published state and the index from the engine's tables.
#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "base/executor.h"
#include "base/log.h"
#include "base/sites.h"
#include "storage/history_gaps.h"
#include "storage/history_loader.h"
#include "storage/store_impl.h"
#include "storage/sweeper.h"
#include "storage/writer.h"

namespace kvd::storage {
namespace {

absl::Status Damaged(std::string_view what) {
  return absl::DataLossError("storage: " + std::string(what) +
                             "; the database is damaged: restore this member from its peers or a backup");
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

}  // namespace

absl::Status StoreImpl::Load() {
  base::Nanos start = background_.clock().Monotonic();
  MetaState state;
  std::string bytes;
  if (engine_->Get(TableKey(Table::kMeta, kStateKey), &bytes) && !DecodeState(bytes, &state)) {
    return Damaged("the record of the applied state is not one of this format");
  }
  std::string conf_state;
  engine_->Get(TableKey(Table::kMeta, kConfStateKey), &conf_state);
  if (absl::Status restored = RestoreLatest(state); !restored.ok()) return restored;

  std::vector<OrphanedRecord> orphans;
  absl::Status loaded = LoadIndex(state, &orphans);
  if (!orphans.empty() && DeleteOrphanedRecords(*engine_, orphans, state.compact_revision)) {
    KVD_LOG(kWarn, "removed deleted keys that an interrupted compaction had left in the database",
            {"keys", orphans.size()}, {"compact-revision", state.compact_revision});
    loaded = LoadIndex(state, &orphans);
  }
  if (!loaded.ok()) return loaded;
  LoadTableCensus();

  revision_ = state.revision;
  compact_revision_ = state.compact_revision;
  {
    base::MutexLock applied(applied_mu_);
    applied_ = {state.applied_index, state.applied_term};
    conf_state_ = conf_state;
  }
  writer_ = std::make_unique<Writer>(*this);
  writer_->state_ = state;
  sweeper_ = std::make_shared<Sweeper>(*this);
  if (!engine_->on_trial()) ResumeSweep();

  base::ReaderLock lock(index_mu_);
  auto took = background_.clock().Monotonic() - start;
  KVD_LOG(kInfo, "opened the store", {"revision", state.revision},
          {"compact-revision", state.compact_revision}, {"applied-index", state.applied_index},
          {"keys", index_.live_keys()}, {"took-ms", static_cast<int64_t>(took.count() / 1'000'000)});
  return absl::OkStatus();
}

void StoreImpl::ResumeSweep() {
  const int64_t compacted = compact_revision_;
  int64_t swept = -1;
  std::string bytes;
  if (engine_->Get(TableKey(Table::kMeta, kSweptRevisionKey), &bytes)) DecodeRevisionMark(bytes, &swept);
  if (swept >= compacted) return;
  KVD_PROBE("storage/interrupted sweep resumed");
  sweeper_->Request(compacted, {});
}

absl::Status StoreImpl::EndTrial() {
  if (!engine_->on_trial()) return absl::OkStatus();
  absl::Status ended = engine_->EndTrial();
  if (ended.ok()) ResumeSweep();
  return ended;
}

absl::Status Store::EndTrial() {
  return Impl()->EndTrial();
}

absl::Status StoreImpl::LoadIndex(const MetaState& state, std::vector<OrphanedRecord>* orphans) {
  engine_->PauseCompactions(true);
  absl::Cleanup resume_compactions = [this] { engine_->PauseCompactions(false); };
  // The list cache is still empty, so the loader may use that much memory.
  HistoryLoader history(*engine_, background_, options_.list_cache_bytes);
  base::WriterLock lock(index_mu_);
  index_.Clear();
  raised_revisions_.clear();
  history_census_.Reset(state.compact_revision);
  // First the live keys, in key order. The history then adds their older versions and the deleted keys.
  int64_t live = 0;
  bool leased = false;
  auto latest = engine_->NewIterator({.lower = TableKey(Table::kLatest, {}),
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
    index_.LoadLatest(latest->key().substr(1), version,
                      record.large ? kNotHashed : HashOfRecord(latest->value()));
    ++live;
  }
  latest.reset();
  HistoryGaps gaps(*engine_, state.compact_revision);
  int64_t revision = 0;
  uint64_t records = 0;  // of `revision`
  for (HistoryLoader::Chunk chunk; !chunk.last;) {
    chunk = history.Next();
    if (chunk.damaged) return Damaged("a record of the history does not decode");
    std::string_view keys = chunk.keys;
    for (const auto& [version, key_size, hash, raised] : chunk.records) {
      if (version.mod_main > state.revision) return Damaged("the history goes beyond the current revision");
      if (!gaps.Next(version.revision())) return Damaged(kScanIncomplete);
      if (version.mod_main != revision && records > 0)
        history_census_.Add(revision, std::exchange(records, 0));
      revision = version.mod_main;
      ++records;
      if (raised) {
        raised_revisions_.push_back(version.mod_main);
      } else {
        index_.LoadVersion(keys.substr(0, key_size), version, hash);
      }
      leased |= version.leased;
      keys.remove_prefix(key_size);
    }
  }
  if (records > 0) history_census_.Add(revision, records);
  if (!gaps.Finish(state.revision)) return Damaged(kScanIncomplete);
  const bool found_all = index_.FinishLoad();
  if (!found_all && index_.live_keys() == live) *orphans = FindOrphans(index_);
  if (!found_all || index_.live_keys() != live) return Damaged("the history and the latest records disagree");
  if (gaps.first_missing() != 0) {
    KVD_LOG(kWarn,
            "the history lacks revisions that are not compacted; the data may come from an incomplete backup",
            {"first-missing-revision", gaps.first_missing()}, {"compact-revision", state.compact_revision});
  }
  has_leased_keys_ = leased;
  return absl::OkStatus();
}

void StoreImpl::LoadTableCensus() {
  for (const Table table : TableCensus::kTables) {
    auto it = engine_->NewIterator(
        {.lower = TableKey(table, {}), .upper = TableEnd(table), .snapshot = nullptr, .keep_cached = false});
    for (; it->Valid(); it->Next()) table_census_.Put(table, it->key().substr(1));
  }
  table_census_.Publish();
}

absl::Status StoreImpl::RestoreLatest(const MetaState& state) {
  const int64_t current_revision = state.revision;
  base::WriterLock gate(gate_);
  std::string bytes;
  int64_t through = current_revision;
  const bool marked = engine_->Get(TableKey(Table::kMeta, kLatestThroughKey), &bytes);
  if (marked && !DecodeRevisionMark(bytes, &through))
    return Damaged("the mark of the latest records does not decode");
  if (marked && through >= current_revision) return absl::OkStatus();

  std::map<std::string, std::string> latest;  // engine key -> stored record; empty: deleted
  auto history = engine_->NewIterator({.lower = RevisionTableKey({through + 1, 0}, false),
                                       .upper = TableEnd(Table::kRevision),
                                       .snapshot = nullptr,
                                       .keep_cached = false});
  HistoryGaps gaps(*engine_, std::max(through, state.compact_revision));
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
  if (!gaps.Finish(current_revision)) return Damaged(kScanIncomplete);
  if (!latest.empty()) KVD_PROBE("storage/latest records restored from the history");
  for (const auto& [key, record] : latest) {
    if (record.empty()) {
      latest_batch_->Delete(key);
    } else {
      latest_batch_->Put(key, record);
    }
  }
  latest_batch_->Put(TableKey(Table::kMeta, kLatestThroughKey), EncodeRevisionMark(current_revision));
  engine_->Write(*latest_batch_);
  latest_batch_->Clear();
  return absl::OkStatus();
}

absl::StatusOr<std::unique_ptr<Store>> Store::Open(std::unique_ptr<Engine> engine, base::Executor& background,
                                                   const StoreOptions& options) {
  auto impl = std::make_shared<StoreImpl>(std::move(engine), background, options);
  absl::Status status = impl->Load();
  if (!status.ok()) return status;
  return std::unique_ptr<Store>(new Store(std::move(impl)));
}

}  // namespace kvd::storage
