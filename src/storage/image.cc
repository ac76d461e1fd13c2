// StoreImage and StoreBuilder: the store as the records of an etcd database, and back.
#include <charconv>
#include <map>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "base/crc32c.h"
#include "base/mutant.h"
#include "base/protobuf_wire.h"
#include "base/sites.h"
#include "storage/reading/history_pass.h"
#include "storage/store_impl.h"

namespace kvd::storage {
namespace {

// Keys of etcd's "meta" bucket.
constexpr std::string_view kConsistentIndex = "consistent_index";
constexpr std::string_view kTerm = "term";
constexpr std::string_view kScheduledCompactRev = "scheduledCompactRev";
constexpr std::string_view kFinishedCompactRev = "finishedCompactRev";

// A key of etcd's "cluster" bucket.
constexpr std::string_view kClusterVersion = "clusterVersion";

// Members write the storage version to their "meta" bucket if the cluster version (like "3.6.0") is at least
// 3.6. Older members do not start with a database that has it.
bool HasStorageVersion(std::string_view cluster_version) {
  int major = 0;
  int minor = 0;
  const char* end = cluster_version.data() + cluster_version.size();
  const auto [dot, error] = std::from_chars(cluster_version.data(), end, major);
  if (error != std::errc() || dot == end) return false;
  std::from_chars(dot + 1, end, minor);
  return std::pair(major, minor) >= std::pair(3, 6);
}

std::string BigEndian(uint64_t v) {
  std::string out;
  base::AppendBigEndian64(out, v);
  return out;
}

// The end is the last field of the record.
std::string_view WithoutLeaseEnd(std::string_view record) {
  for (base::FieldReader fields(record); fields.Next();) {
    if (fields.field() != kLeaseEndField) continue;
    record.remove_suffix(base::FieldHeads<1>().Varint(kLeaseEndField, fields.varint()).view().size());
    break;
  }
  return record;
}

class StoreImageImpl final : public StoreImage {
 public:
  explicit StoreImageImpl(std::shared_ptr<StoreImpl> store)
      : store_(std::move(store)), engine_(store_->engine()) {
    {
      const PublishedState::BetweenCommits quiet(store_->published());
      HistoryCensus::Snapshot history = HistoryCensus::BetweenRemovals(store_->history_census())
                                            .UpTo(store_->published().revision(), engine_);
      snapshot_ = std::move(history.engine);
      history_ = history.records;
      rows_ = store_->table_census().rows();
    }
    std::string bytes;
    if (engine_.Get(TableKey(Table::kMeta, kStateKey), &bytes, snapshot_.get())) {
      KVD_CHECK(DecodeState(bytes, &state_), "the record of the applied state does not decode");
    }
    engine_.Get(TableKey(Table::kMeta, kConfStateKey), &conf_state_, snapshot_.get());
  }

  AppliedState applied() const override { return {state_.applied_index, state_.applied_term}; }
  int64_t revision() const override { return state_.revision; }
  int64_t compact_revision() const override { return state_.compact_revision; }
  const std::string& conf_state() const override { return conf_state_; }

  void SetSizesOnly(bool sizes_only) override { sizes_only_ = sizes_only; }
  using StoreImage::ForEachRecord;
  void ForEachRecord(Visitor visit, const Position& after) override {
    for (const Bucket& bucket : kBuckets) {
      if (bucket.name < after.bucket) continue;
      const std::string_view last = bucket.name == after.bucket ? after.key : std::string_view();
      bool any = bucket.name == after.bucket, go_on = true;
      if (bucket.table == Table::kLease && KVD_MUTANT("snapshot_without_leases")) continue;
      auto give = [&](std::string_view key, std::string_view value) {
        any = true;
        go_on = visit(bucket.name, key, value);
        return go_on;
      };
      if (bucket.table == Table::kMeta) {
        for (const auto& [key, value] : Meta()) {
          if (key > last && !give(key, value)) return;
        }
      } else {
        VisitTable(bucket, last, give);
      }
      if (!any) go_on = visit(bucket.name, {}, {});
      if (!go_on) return;
    }
  }

 private:
  // The records with keys after `last`; empty: all.
  std::unique_ptr<EngineIterator> Iterate(Table table, std::string_view last = {}) {
    std::string lower = TableKey(table, last);
    if (!last.empty()) lower += '\0';
    return engine_.NewIterator({.lower = std::move(lower),
                                .upper = TableEnd(table),
                                .snapshot = snapshot_.get(),
                                .keep_cached = false});
  }

  static void AddTo(Tally& read, Table table, std::string_view key) {
    Revision revision;
    bool tombstone;
    if (table == Table::kRevision) {
      KVD_CHECK(DecodeRevisionKey(key, &revision, &tombstone), "a stored revision does not decode");
    }
    read.Add(revision.main);
  }

  // The records up to and including the key `last`; empty: none.
  Tally ReadUpTo(Table table, std::string_view last) {
    if (last.empty()) return {};
    if (const auto stop = stops_.find(TableKey(table, last)); stop != stops_.end()) return stop->second;
    Tally read;
    for (auto it = Iterate(table); it->Valid() && it->key().substr(1) <= last; it->Next()) {
      AddTo(read, table, it->key().substr(1));
    }
    return read;
  }

  // Visits the records after `last`. A visit that reaches the end of the table has proved that it and the visits
  // that it continues were complete.
  void VisitTable(const Bucket& bucket, std::string_view last,
                  absl::FunctionRef<bool(std::string_view key, std::string_view value)> visit) {
    const bool is_history = bucket.table == Table::kRevision;
    Tally read = ReadUpTo(bucket.table, last);
    HistoryPass records(engine_, snapshot_.get());
    for (auto it = Iterate(bucket.table, last); it->Valid(); it->Next()) {
      const std::string_view key = it->key().substr(1);
      AddTo(read, bucket.table, key);
      bool go_on = true;
      if (StoredRecord stored;
          is_history && sizes_only_ && IsReference(it->value()) && DecodeStored(it->value(), &stored)) {
        go_on = visit(key, std::string(stored.record_size, '\0'));
      } else if (is_history) {
        records.Use(it->value(), [&](std::string_view record) { go_on = visit(key, record); });
      } else if (bucket.table == Table::kLease) {
        go_on = visit(key, WithoutLeaseEnd(it->value()));
      } else {
        go_on = visit(key, it->value());
      }
      if (go_on) continue;
      stops_[std::string(it->key())] = read;
      return;
    }
    CheckComplete(engine_, "image of the bucket " + std::string(bucket.name), read,
                  is_history ? history_ : Tally{.records = rows_.Of(bucket.table)});
  }

  std::map<std::string, std::string> Meta() {
    std::map<std::string, std::string> meta;
    Tally read;
    for (auto it = Iterate(Table::kMeta); it->Valid(); it->Next()) {
      const std::string_view key = it->key().substr(1);
      if (!TableCensus::Counts(Table::kMeta, key)) continue;
      ++read.records;
      if (key != kStorageVersionKey && key != kLeaseClockKey) meta.emplace(key, it->value());
    }
    CheckComplete(engine_, "image of the bucket meta", read, {.records = rows_.Of(Table::kMeta)});
    if (!conf_state_.empty()) meta.emplace(kConfStateKey, conf_state_);
    int64_t swept = -1;
    engine_.Get(
        TableKey(Table::kMeta, kSweptRevisionKey),
        [&swept](std::string_view mark) { DecodeRevisionMark(mark, &swept); }, snapshot_.get());
    std::string version;
    engine_.Get(TableKey(Table::kCluster, kClusterVersion), &version, snapshot_.get());
    if (HasStorageVersion(version)) meta[std::string(kStorageVersionKey)] = version;
    meta[std::string(kConsistentIndex)] = BigEndian(state_.applied_index);
    meta[std::string(kTerm)] = BigEndian(state_.applied_term);
    auto set_revision = [&meta](std::string_view key, int64_t main) {
      if (main < 0) return;
      AppendRevisionKey(meta[std::string(key)], {main, 0}, false);
    };
    set_revision(kScheduledCompactRev, state_.compact_revision);
    set_revision(kFinishedCompactRev, swept);
    return meta;
  }

  const std::shared_ptr<StoreImpl> store_;
  Engine& engine_;
  std::unique_ptr<EngineSnapshot> snapshot_;
  MetaState state_;
  std::string conf_state_;
  bool sizes_only_ = false;
  // What snapshot_ must have.
  Tally history_;
  TableCensus::Rows rows_;
  std::map<std::string, Tally> stops_;  // the engine key at which a visit stopped -> ReadUpTo
};

}  // namespace

std::unique_ptr<StoreImage> Store::OpenImage() const {
  return std::make_unique<StoreImageImpl>(Impl());
}

struct StoreBuilder::Impl {
  explicit Impl(Engine& e) : engine(e), batch(e.NewBatch()) {}

  void Put(Table table, std::string_view key, std::string_view value) {
    batch->Put(TableKey(table, key), value);
    if (batch->count() >= 1000) WriteOut();
  }
  void WriteOut() {
    engine.Write(*batch);
    batch->Clear();
  }

  absl::Status AddRevision(std::string_view key, std::string_view record) {
    Revision revision;
    bool tombstone;
    KeyValueView kv;
    // Earlier versions took an empty key from a client, so a store may have one.
    if (!DecodeRevisionKey(key, &revision, &tombstone) || !DecodeKeyValue(record, &kv)) {
      return absl::DataLossError("snapshot: a record of the bucket \"key\" is not a revision's");
    }
    if (revision <= last) return absl::DataLossError("snapshot: the bucket \"key\" is not in order");
    last = revision;
    if (IsRaisedRevision(record, tombstone)) {
      Put(Table::kRevision, key, record);
      return absl::OkStatus();
    }
    if (!tombstone && kv.mod_revision != revision.main) {
      return absl::DataLossError("snapshot: a record of the bucket \"key\" has the revision of another");
    }
    std::string reference;
    const bool large = kv.value.size() >= kLargeValueBytes || KVD_BUGGIFY("storage/large record in an image");
    if (large && !tombstone) {
      AppendReference(reference, kv, revision.sub, record.size());
      batch->Put(TableKey(Table::kLarge, key), record);  // in the same batch as the references to it
      record = reference;
    }
    Put(Table::kRevision, key, record);
    if (tombstone) {
      batch->Delete(TableKey(Table::kLatest, kv.key));
    } else {
      Put(Table::kLatest, kv.key, record);
    }
    return absl::OkStatus();
  }

  absl::Status AddMeta(std::string_view key, std::string_view value) {
    Revision revision;
    bool tombstone;
    if (key == kConsistentIndex || key == kTerm) {
      if (value.size() != 8)
        return absl::DataLossError("snapshot: \"" + std::string(key) + "\" is not a number");
      (key == kTerm ? state.applied_term : state.applied_index) = base::LoadBigEndian64(value.data());
    } else if (key == kScheduledCompactRev || key == kFinishedCompactRev) {
      if (!DecodeRevisionKey(value, &revision, &tombstone)) {
        return absl::DataLossError("snapshot: \"" + std::string(key) + "\" is not a revision");
      }
      state.compact_revision = std::max(state.compact_revision, revision.main);
      if (key == kFinishedCompactRev) swept = revision.main;
    } else if (key != kStateKey && key != kSweptRevisionKey && key != kLatestThroughKey &&
               key != kStorageVersionKey && key != kLeaseClockKey) {
      Put(Table::kMeta, key, value);
    }
    return absl::OkStatus();
  }

  Engine& engine;
  std::unique_ptr<WriteBatch> batch;
  MetaState state;
  int64_t swept = -1;
  Revision last;
  uint32_t history_crc = 0;  // of each revision and its record
};

StoreBuilder::StoreBuilder(Engine& engine) : impl_(std::make_unique<Impl>(engine)) {}
StoreBuilder::~StoreBuilder() = default;

absl::Status StoreBuilder::Add(std::string_view bucket, std::string_view key, std::string_view value) {
  if (key.empty()) return absl::OkStatus();  // an empty bucket
  for (const Bucket& known : kBuckets) {
    if (known.name != bucket) continue;
    if (known.table == Table::kRevision) {
      impl_->history_crc = base::Crc32c(base::Crc32c(impl_->history_crc, key), value);
      return impl_->AddRevision(key, value);
    }
    if (known.table == Table::kMeta) return impl_->AddMeta(key, value);
    impl_->Put(known.table, key, value);
  }
  return absl::OkStatus();
}

void StoreBuilder::SetApplied(AppliedState applied) {
  impl_->state.applied_index = applied.index;
  impl_->state.applied_term = applied.term;
}

void StoreBuilder::SetConfState(std::string_view conf_state) {
  impl_->Put(Table::kMeta, kConfStateKey, conf_state);
}

int64_t StoreBuilder::RaiseRevision(int64_t amount) {
  const Revision raised{impl_->last.main + amount, 0};
  std::string key;
  AppendRevisionKey(key, raised, /*tombstone=*/false);
  impl_->Put(Table::kRevision, key, {});
  impl_->last = raised;
  impl_->state.compact_revision = std::max(impl_->state.compact_revision, raised.main);
  return revision();
}

int64_t StoreBuilder::revision() const {
  return std::max({int64_t{1}, impl_->last.main, impl_->state.compact_revision});
}

absl::Status StoreBuilder::Finish() {
  MetaState& state = impl_->state;
  state.revision = revision();
  if (impl_->swept >= 0) impl_->Put(Table::kMeta, kSweptRevisionKey, EncodeRevisionMark(impl_->swept));
  impl_->Put(Table::kMeta, kStateKey, EncodeState(state));
  impl_->WriteOut();
  impl_->engine.Flush();
  return absl::OkStatus();
}

absl::Status StoreBuilder::CheckHistory() const {
  Engine& engine = impl_->engine;
  uint32_t crc = 0;
  auto it = engine.NewIterator(
      {.lower = TableKey(Table::kRevision, {}), .upper = TableEnd(Table::kRevision), .keep_cached = false});
  for (HistoryPass records(engine, nullptr); it->Valid(); it->Next()) {
    crc = base::Crc32c(crc, it->key().substr(1));
    records.Use(it->value(), [&crc](std::string_view record) { crc = base::Crc32c(crc, record); });
  }
  if (crc == impl_->history_crc) return absl::OkStatus();
  return absl::DataLossError("the new database does not hold the key history that was written to it");
}

}  // namespace kvd::storage
