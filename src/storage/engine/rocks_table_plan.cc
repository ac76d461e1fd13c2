#include "storage/engine/rocks_table_plan.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "storage/records.h"

namespace kvd::storage {
namespace {

// Merges the files with the first level below that has keys in their range.
TableRewrite MergeDown(const rocksdb::ColumnFamilyMetaData& meta, size_t level, TableFiles files) {
  TableFiles lower;
  while (lower.empty() && level + 1 < meta.levels.size())
    lower = OverlappingTables(meta.levels[++level].files, files);
  return {{files, lower}, level};
}

// Whether pieces of the one upper file of `merge` would make smaller merges.
bool CanDivide(const TableRewrite& merge, uint64_t piece_bytes) {
  const rocksdb::SstFileMetaData& file = merge.inputs[0].front();
  const TableFiles lower = merge.inputs[1];
  if (lower.empty() || file.smallestkey == file.largestkey) return false;
  return (lower.size() > 1 && file.smallestkey < lower.back().smallestkey) || file.size > 2 * piece_bytes;
}

bool HasDeletions(const rocksdb::SstFileMetaData& file) {
  return file.num_deletions > 0;
}

}  // namespace

RocksTablePlan::RocksTablePlan(rocksdb::DB& db, ReclaimScope scope)
    : options_(db.GetOptions()), scope_(scope), last_old_write_(db.GetLatestSequenceNumber()) {
  if (scope == ReclaimScope::kAll) level0_end_ = last_old_write_ + 1;
  rocksdb::ColumnFamilyMetaData meta;
  db.GetColumnFamilyMetaData(&meta);
  for (const rocksdb::LevelMetaData& level : meta.levels) {
    for (const auto& file : level.files) last_old_file_ = std::max(last_old_file_, file.file_number);
  }
  for (const auto& file : meta.blob_files) last_old_file_ = std::max(last_old_file_, file.blob_file_number);
}

// By the rule of RocksDB's VersionStorageInfo::CalculateBaseBytes. A level that it does not need has to be empty.
bool RocksTablePlan::IsOverfull(const RocksStepState& state, size_t level) const {
  if (!state.lacks_space && !uses_extra_level_) return false;
  const auto& levels = state.meta.levels;
  const double factor = options_.max_bytes_for_level_multiplier;
  const auto base = static_cast<double>(options_.max_bytes_for_level_base);
  const double share = static_cast<double>(levels.back().size) /
                       std::pow(factor, static_cast<double>(levels.size() - 1 - level));
  return static_cast<double>(levels[level].size) > (share * factor <= base ? 0 : std::max(share, base));
}

bool RocksTablePlan::HasLevel0Work(const RocksStepState& state) {
  const rocksdb::LevelMetaData& level0 = state.meta.levels[0];
  if (!level0.files.empty() && level0.files.back().smallest_seqno < level0_end_) return true;
  for (size_t level = 1; level + 1 < state.meta.levels.size(); ++level) {
    if (IsOverfull(state, level)) return false;
  }
  uses_extra_level_ = false;
  const bool due = std::cmp_greater_equal(level0.files.size(), options_.level0_file_num_compaction_trigger) ||
                   level0.size >= options_.max_bytes_for_level_base;
  if (!due || !state.lacks_space) return false;
  level0_end_ = level0.files.front().largest_seqno + 1;
  return true;
}

std::optional<TableRewrite> RocksTablePlan::FromLevel0(const RocksStepState& state) {
  const TableFiles files = state.meta.levels[0].files;
  const size_t top = TopSortedLevel(state.meta);
  const TableFiles below = state.meta.levels[top].files;
  TableRewrite whole{{files, OverlappingTables(below, files)}, top};
  if (whole.input_bytes() <= state.step_bytes) return whole;
  uses_extra_level_ = true;
  if (top == 1) return std::nullopt;
  // Newer data must stay above older ones, so the oldest files go first.
  size_t count = 1;
  while (count < files.size() && SizeOfTables(files.last(count + 1)) <= state.step_bytes) ++count;
  return TableRewrite{{files.last(count)}, below.empty() ? top : top - 1, below};
}

void RocksTablePlan::AddFromLevel(const RocksStepState& state, size_t level, bool all_files,
                                  std::vector<TableRewrite>& rewrites) const {
  const auto has_to_go = [&](const rocksdb::SstFileMetaData& file) {
    // Without this, values would be moved although a higher level has their deletions.
    const bool large = scope_ == ReclaimScope::kLargeValues &&
                       file.smallestkey.starts_with(static_cast<char>(Table::kLarge));
    return all_files || ((large || scope_ == ReclaimScope::kAll) && file.smallest_seqno <= last_old_write_);
  };
  const auto first = static_cast<ptrdiff_t>(rewrites.size());
  size_t count = 0;
  for (TableFiles files = state.meta.levels[level].files; !files.empty(); files = files.subspan(count)) {
    count = 1;
    if (!has_to_go(files.front())) continue;
    while (count < files.size() && has_to_go(files[count]) &&
           MergeDown(state.meta, level, files.first(count + 1)).input_bytes() <= state.step_bytes) {
      ++count;
    }
    TableRewrite merge = MergeDown(state.meta, level, files.first(count));
    if (merge.input_bytes() > state.step_bytes && CanDivide(merge, state.file_bytes))
      rewrites.push_back({{files.first(1)}, level, merge.inputs[1]});
    rewrites.push_back(std::move(merge));
  }
  // By age, so that an overfull level does not pass on the same keys again and again.
  std::stable_sort(rewrites.begin() + first, rewrites.end(),
                   [](const TableRewrite& a, const TableRewrite& b) {
                     return a.inputs[0].front().smallest_seqno < b.inputs[0].front().smallest_seqno;
                   });
}

std::vector<TableRewrite> RocksTablePlan::Needed(const RocksStepState& state) {
  std::vector<TableRewrite> rewrites;
  const bool has_level0_work = HasLevel0Work(state);
  if (has_level0_work) {
    if (std::optional<TableRewrite> rewrite = FromLevel0(state)) rewrites.push_back(*std::move(rewrite));
  }
  const size_t last = state.meta.levels.size() - 1;
  for (size_t level = 1; level < last; ++level)
    AddFromLevel(state, level, IsOverfull(state, level) || (level == 1 && has_level0_work), rewrites);
  if (scope_ != ReclaimScope::kAll && !state.lacks_space) return rewrites;
  // These deletions have stayed for an engine snapshot that has ended.
  for (const rocksdb::SstFileMetaData& file : state.meta.levels[last].files) {
    if (HasDeletions(file) && file.largest_seqno < state.oldest_snapshot.value_or(UINT64_MAX))
      rewrites.push_back({{TableFiles(&file, 1)}, last});
  }
  return rewrites;
}

std::optional<TableRewrite> RocksTablePlan::Optional(const RocksStepState& state) const {
  if (scope_ != ReclaimScope::kAll || state.lacks_space) return std::nullopt;
  TableFiles files = state.meta.levels.back().files;
  while (!files.empty() && !IsOld(files.front().file_number)) files = files.subspan(1);
  if (files.empty()) return std::nullopt;
  size_t count = 1;
  while (count < files.size() && IsOld(files[count].file_number) &&
         SizeOfTables(files.first(count + 1)) <= state.step_bytes)
    ++count;
  return TableRewrite{{files.first(count)}, state.meta.levels.size() - 1};
}

bool RocksTablePlan::IsPinned(const RocksStepState& state) const {
  const TableFiles files = state.meta.levels.back().files;
  return scope_ == ReclaimScope::kAll && state.oldest_snapshot.value_or(UINT64_MAX) < last_old_write_ &&
         std::any_of(files.begin(), files.end(), HasDeletions);
}

}  // namespace kvd::storage
