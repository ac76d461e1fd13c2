#include "storage/engine/rocks_reclaim.h"

#include <rocksdb/version.h>

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "storage/engine/rocks_compaction_gate.h"
#include "storage/engine/rocks_table_plan.h"
#include "storage/engine/shared_file.h"
#include "storage/records.h"

namespace kvd::storage {
namespace {

using RocksProperty = rocksdb::DB::Properties;

// RocksDB 7.8 cannot cancel a step, so a stop waits for this much.
constexpr uint64_t kMostStepBytes = uint64_t{256} << 20;
constexpr uint64_t kLeastFileBytes = uint64_t{256} << 10;
// ReclaimScope::kLargeValues leaves this share of garbage, so that the next reclaim is not due at once.
constexpr double kLeftGarbage = 1.0 / 6;
// A blob file with a smaller share of garbage is rewritten only if that garbage may be a damaged value.
constexpr double kMinGarbage = 0.05;
// What a table needs for a record beside its key and value, or for the key and position of a large value.
constexpr uint64_t kRecordOverheadBytes = 16;
constexpr uint64_t kLargeKeyBytes = 64;
// The live data of so many merges are measured if no step fits by its input.
constexpr size_t kMostMeasured = 8;

uint64_t PropertyOf(rocksdb::DB& db, const std::string& name) {
  uint64_t value = 0;
  db.GetIntProperty(name, &value);
  return value;
}

// New files have other block boundaries, and so a slightly different size.
uint64_t WithSlack(uint64_t bytes) {
  return bytes + bytes / 32;
}

double GarbageShare(uint64_t garbage, uint64_t all) {
  return static_cast<double>(garbage) / static_cast<double>(all + 1);
}

uint64_t DeletionsIn(TableFiles files) {
  uint64_t deletions = 0;
  for (const rocksdb::SstFileMetaData& file : files) deletions += file.num_deletions;
  return deletions;
}

// The sizes of the live files, by their numbers.
std::map<uint64_t, uint64_t> LiveFileSizes(const rocksdb::ColumnFamilyMetaData& meta) {
  std::map<uint64_t, uint64_t> sizes;
  for (const rocksdb::LevelMetaData& level : meta.levels) {
    for (const rocksdb::SstFileMetaData& file : level.files) sizes[file.file_number] = file.size;
  }
  for (const rocksdb::BlobMetaData& file : meta.blob_files)
    sizes[file.blob_file_number] = file.blob_file_size;
  return sizes;
}

uint64_t BytesOnlyIn(const std::map<uint64_t, uint64_t>& files, const std::map<uint64_t, uint64_t>& others) {
  uint64_t bytes = 0;
  for (const auto& [number, size] : files) bytes += others.contains(number) ? 0 : size;
  return bytes;
}

class RocksReclaim final : public Reclaim {
 public:
  RocksReclaim(rocksdb::DB& db, ReclaimScope scope, DiskBudget& budget, WritebackPace& pace,
               const std::atomic<bool>& stop, const Damage& damage, base::CopyWatch* copies,
               std::function<void(const rocksdb::Status&)> on_error)
      : db_(db),
        options_(db.GetOptions()),
        scope_(scope),
        budget_(budget),
        pace_(pace),
        stop_(stop),
        damage_(damage),
        copies_(copies),
        on_error_(std::move(on_error)),
        gate_(RocksCompactionGate::Of(db)),
        tables_(db, scope) {
    budget_.OnNewReclaim();
  }
  ~RocksReclaim() override { gate_.Release(db_); }

  ReclaimStep Step() override {
    const WritebackPace::Awaited awaited(pace_);
    gate_.Acquire(db_, stop_);
    const ReclaimStep step = stop_ ? ReclaimStep{Outcome::kFailed} : StepFrom(Examine());
    if (step.outcome != Outcome::kMoreToDo || !tables_.uses_extra_level()) gate_.Release(db_);
    if (step.outcome != Outcome::kMoreToDo && step.outcome != Outcome::kFailed) DeleteUnusedFiles();
    return step;
  }

 private:
  using Outcome = ReclaimStep::Outcome;

  // If a short read is the last user of a replaced file, RocksDB deletes the file only after the next flush or
  // compaction. Neither comes while puts are refused and the next step waits for that space. Enabling deletions makes
  // RocksDB look for such files. It counts these calls, so a running checkpoint keeps its files.
  void DeleteUnusedFiles() {
    const base::CopyWatch::Own listing(copies_, {});
    if (!db_.DisableFileDeletions().ok()) return;
#if ROCKSDB_MAJOR >= 9
    db_.EnableFileDeletions().PermitUncheckedError();
#else
    db_.EnableFileDeletions(/*force=*/false).PermitUncheckedError();
#endif
  }

  RocksStepState Examine() {
    RocksStepState state;
    const uint64_t all_files = PropertyOf(db_, RocksProperty::kTotalSstFilesSize) +
                               PropertyOf(db_, RocksProperty::kTotalBlobFileSize);
    db_.GetColumnFamilyMetaData(&state.meta);
    if (PropertyOf(db_, RocksProperty::kNumSnapshots) > 0)
      state.oldest_snapshot = PropertyOf(db_, RocksProperty::kOldestSnapshotSequence);
    state.lacks_space = gate_.lacks_space();
    // While an iterator keeps the replaced files, steps free nothing. They then take only half of the budget.
    const uint64_t replaced = all_files - std::min(all_files, state.meta.size + state.meta.blob_file_size);
    available_ = budget_.ForReclaim(PropertyOf(db_, RocksProperty::kCurSizeAllMemTables)) -
                 static_cast<int64_t>(replaced);
    missing_.reset();
    state.step_bytes = std::min(
        {static_cast<uint64_t>(std::max<int64_t>(available_, 0)) / 2, budget_.ForOneStep(), kMostStepBytes});
    state.file_bytes =
        std::min(std::max(state.step_bytes / 4, kLeastFileBytes), options_.target_file_size_base);
    return state;
  }

  ReclaimStep StepFrom(const RocksStepState& state) {
    const std::vector<TableRewrite> needed = tables_.Needed(state);
    for (const TableRewrite& rewrite : needed) {
      if (Fits(rewrite.input_bytes())) return Run(state, {rewrite}, rewrite.input_bytes());
    }
    if (const std::optional<ReclaimStep> step = MergeMostlyDead(state, needed)) return *step;
    if (const std::optional<ReclaimStep> step = MoveValues(state)) return *step;
    if (missing_) return {Outcome::kNoSpace, *missing_, budget_.unreturned_bytes()};
    const std::optional<TableRewrite> rest = tables_.Optional(state);
    if (rest && Fits(rest->input_bytes())) {
      const ReclaimStep step = Run(state, {*rest}, rest->input_bytes());
      if (step.kept_bytes == 0) return step;
    }
    return {tables_.IsPinned(state) ? Outcome::kPinned : Outcome::kDone};
  }

  bool Fits(uint64_t bytes) {
    const int64_t missing = static_cast<int64_t>(WithSlack(bytes)) - available_;
    if (missing > 0) missing_ = std::min(missing_.value_or(UINT64_MAX), static_cast<uint64_t>(missing));
    return missing <= 0;
  }

  uint64_t SharedBytes(const std::vector<TableRewrite>& rewrites,
                       const std::vector<rocksdb::BlobMetaData>& blobs) const {
    uint64_t bytes = 0;
    const auto add = [&](const std::string& name, uint64_t size) {
      const base::CopyWatch::Own own(copies_, name);
      bytes += IsSharedFile(db_.GetName() + "/" + name) ? size : 0;
    };
    for (const TableRewrite& rewrite : rewrites) {
      for (const TableFiles files : rewrite.inputs) {
        for (const rocksdb::SstFileMetaData& file : files) add(file.relative_filename, file.size);
      }
    }
    for (const rocksdb::BlobMetaData& file : blobs) add(file.blob_file_name, file.blob_file_size);
    return bytes;
  }

  // `moved_keys` are those of `blobs`.
  ReclaimStep Run(const RocksStepState& state, const std::vector<TableRewrite>& rewrites, uint64_t bytes,
                  const std::vector<std::string>& moved_keys = {},
                  const std::vector<rocksdb::BlobMetaData>& blobs = {}) {
    // The measurement below comes too late for this step, and a restart forgets it.
    if (const uint64_t missing = budget_.MissingToKeep(bytes); missing > 0) {
      if (const uint64_t shared = SharedBytes(rewrites, blobs); shared > std::max(bytes / 2, kLeastFileBytes))
        return {Outcome::kNoSpace, missing, shared};
    }
    DiskBudget::Loan loan(budget_, WithSlack(bytes));
    const absl::Cleanup report = [&] {
      rocksdb::ColumnFamilyMetaData meta;
      db_.GetColumnFamilyMetaData(&meta);
      const auto before = LiveFileSizes(state.meta), after = LiveFileSizes(meta);
      loan.Replaced(BytesOnlyIn(before, after), BytesOnlyIn(after, before));
    };
    for (const TableRewrite& rewrite : rewrites) {
      if (stop_) return {Outcome::kFailed};
      const rocksdb::Status status = RewriteTables(db_, rewrite, state.file_bytes, moved_keys);
      // If two files share a key, RocksDB has rewritten the second one with the first, and no longer knows it.
      if ((status.IsInvalidArgument() || status.IsAborted()) && &rewrite != rewrites.data()) continue;
      // IsCompactionTooLarge: the disk was full before, and RocksDB demands more space until it has recovered.
      if (status.IsNoSpace() || status.IsCompactionTooLarge()) return {Outcome::kNoSpace, WithSlack(bytes)};
      if (!status.ok()) return Fail(status);
    }
    return {Outcome::kMoreToDo};
  }

  ReclaimStep Fail(const rocksdb::Status& status) {
    on_error_(status);
    return {Outcome::kFailed};
  }

  // A merge into the last level writes only live data. So it can fit although its input does not.
  std::optional<ReclaimStep> MergeMostlyDead(const RocksStepState& state, std::vector<TableRewrite> merges) {
    if (merges.empty() || state.oldest_snapshot || available_ <= 0) return std::nullopt;
    TableRewrite everything{{}, state.meta.levels.size() - 1};
    for (const rocksdb::LevelMetaData& level : state.meta.levels) everything.inputs.emplace_back(level.files);
    std::erase_if(merges,
                  [&](const TableRewrite& merge) { return merge.output_level != everything.output_level; });
    std::stable_sort(merges.begin(), merges.end(), [](const TableRewrite& a, const TableRewrite& b) {
      return DeletionsIn(a.inputs[0]) > DeletionsIn(b.inputs[0]);
    });
    merges.resize(std::min(merges.size(), kMostMeasured));
    merges.push_back(std::move(everything));
    for (const TableRewrite& merge : merges) {
      const std::optional<uint64_t> bytes = MeasureOutput(state, merge);
      if (bytes && Fits(*bytes)) return Run(state, {merge}, *bytes);
    }
    return std::nullopt;
  }

  // The uncompressed size of the live records in the key range of the merge. Nothing if that exceeds the budget.
  std::optional<uint64_t> MeasureOutput(const RocksStepState& state, const TableRewrite& merge) {
    std::set<std::string_view> bounds;
    std::set<uint64_t> inputs;
    for (const TableFiles files : merge.inputs) {
      for (const rocksdb::SstFileMetaData& file : files) {
        bounds.insert({file.smallestkey, file.largestkey});
        inputs.insert(file.file_number);
      }
    }
    const std::string_view first = *bounds.begin();
    const std::string end = std::string(*bounds.rbegin()) + '\0';
    // A deletion outside of the merge hides a record from the scan, but the merge writes that record.
    uint64_t hidden = PropertyOf(db_, RocksProperty::kNumDeletesActiveMemTable) +
                      PropertyOf(db_, RocksProperty::kNumDeletesImmMemTables);
    for (const rocksdb::LevelMetaData& level : state.meta.levels) {
      for (const rocksdb::SstFileMetaData& file : level.files) {
        if (!inputs.contains(file.file_number) && file.largestkey >= first && file.smallestkey < end)
          hidden += file.num_deletions;
      }
    }
    uint64_t bytes = hidden * options_.min_blob_size;
    // A scan of kLarge, the last table, would read the values.
    const std::string large = TableKey(Table::kLarge, {});
    if (end > large) {
      for (const auto& file : state.meta.blob_files)
        bytes += (file.total_blob_count - file.garbage_blob_count) * kLargeKeyBytes;
    }
    return AddLiveBytes(first, std::min(end, large), bytes);
  }

  std::optional<uint64_t> AddLiveBytes(const rocksdb::Slice& first, const rocksdb::Slice& end,
                                       uint64_t bytes) {
    rocksdb::ReadOptions read;
    read.iterate_upper_bound = &end;
    read.fill_cache = false;
    read.ignore_range_deletions = true;  // decision 23
    const std::unique_ptr<rocksdb::Iterator> it(db_.NewIterator(read));
    for (it->Seek(first); it->Valid(); it->Next()) {
      bytes += it->key().size() + it->value().size() + kRecordOverheadBytes;
      if (std::cmp_greater(bytes, available_) || stop_) return std::nullopt;
    }
    return it->status().ok() ? std::optional(bytes) : std::nullopt;
  }

  // The blob files that have to go, those with the highest share of garbage first.
  std::vector<rocksdb::BlobMetaData> WastefulBlobFiles(const RocksStepState& state) const {
    if (scope_ == ReclaimScope::kOverdue) return {};
    const double goal = scope_ == ReclaimScope::kAll ? 0 : kLeftGarbage;
    const double least = std::max(goal / 2, damage_.error().empty() ? kMinGarbage : 0);
    const auto share = [](const rocksdb::BlobMetaData& file) {
      return GarbageShare(file.garbage_blob_bytes, file.total_blob_bytes);
    };
    std::vector<rocksdb::BlobMetaData> files;
    uint64_t all = 0;
    uint64_t garbage = 0;
    for (const rocksdb::BlobMetaData& file : state.meta.blob_files) {
      all += file.total_blob_bytes;
      garbage += file.garbage_blob_bytes;
      if (tables_.IsOld(file.blob_file_number) && !emptied_.contains(file.blob_file_number) &&
          share(file) > least) {
        files.push_back(file);
      }
    }
    std::stable_sort(files.begin(), files.end(),
                     [&](const auto& a, const auto& b) { return share(a) > share(b); });
    size_t count = 0;
    for (; count < files.size() && GarbageShare(garbage, all) > goal; ++count) {
      all -= files[count].garbage_blob_bytes;
      garbage -= files[count].garbage_blob_bytes;
    }
    files.resize(count);
    return files;
  }

  // RocksDB deletes a blob file once all its values are garbage.
  std::optional<ReclaimStep> MoveValues(const RocksStepState& state) {
    std::vector<std::string> keys;
    std::vector<rocksdb::BlobMetaData> chosen;
    uint64_t bytes = 0;
    for (const rocksdb::BlobMetaData& file : WastefulBlobFiles(state)) {
      const uint64_t live = file.total_blob_bytes - file.garbage_blob_bytes;
      if (!chosen.empty() && bytes + live > state.step_bytes) break;
      // The first file that does not fit is examined all the same, to learn what its step lacks.
      if (missing_ && std::cmp_greater(WithSlack(live), available_)) continue;
      std::vector<std::string> own;
      if (const rocksdb::Status read = ReadBlobKeys(db_, file, &own); !read.ok()) return Fail(read);
      std::sort(own.begin(), own.end());
      // A key of the tables before kRevision can have a newer value in another file, which is moved too.
      const bool may_be_overwritten = !own.empty() && own.front() < TableKey(Table::kRevision, {});
      uint64_t tables = 0;  // each replaces its input before the next one begins
      for (const TableRewrite& rewrite : TablesWithValues(state.meta, own, state.file_bytes))
        tables = std::max(tables, rewrite.input_bytes());
      const uint64_t needed = (may_be_overwritten ? file.total_blob_bytes : live) + tables;
      if (!Fits(bytes + needed)) continue;
      bytes += needed;
      keys.insert(keys.end(), own.begin(), own.end());
      chosen.push_back(file);
    }
    if (chosen.empty()) return std::nullopt;
    // Level 0 refers to almost no file with garbage.
    std::sort(keys.begin(), keys.end());
    const ReclaimStep step =
        Run(state, TablesWithValues(state.meta, keys, state.file_bytes), bytes, keys, chosen);
    if (step.outcome != Outcome::kMoreToDo) return step;
    for (const rocksdb::BlobMetaData& file : chosen) emptied_.insert(file.blob_file_number);
    return step;
  }

  rocksdb::DB& db_;
  const rocksdb::Options options_;
  const ReclaimScope scope_;
  DiskBudget& budget_;
  WritebackPace& pace_;
  const std::atomic<bool>& stop_;
  const Damage& damage_;
  base::CopyWatch* const copies_;
  const std::function<void(const rocksdb::Status&)> on_error_;
  RocksCompactionGate& gate_;
  RocksTablePlan tables_;
  std::set<uint64_t> emptied_;  // blob files; an engine snapshot can keep values in them

  // Of the present step.
  int64_t available_ = 0;
  std::optional<uint64_t> missing_;
};

}  // namespace

std::unique_ptr<Reclaim> NewRocksReclaim(rocksdb::DB& db, ReclaimScope scope, DiskBudget& budget,
                                         WritebackPace& pace, const std::atomic<bool>& stop,
                                         const Damage& damage, base::CopyWatch* copies,
                                         std::function<void(const rocksdb::Status&)> on_error) {
  return std::make_unique<RocksReclaim>(db, scope, budget, pace, stop, damage, copies, std::move(on_error));
}

}  // namespace kvd::storage
