#include "storage/engine/rocks_small_files.h"

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "storage/engine/rocks_compaction_gate.h"
#include "storage/engine/rocks_rewrite.h"

namespace kvd::storage {
namespace {

// The newest tables of level 0 are merged if so many together have at most so many bytes.
constexpr size_t kManyTables = 8;
constexpr uint64_t kMergedTableBytes = uint64_t{4} << 20;
// The same for blob files, each of which is below kSmallBlobFileBytes.
constexpr size_t kManyBlobFiles = 16;
constexpr uint64_t kMergedBlobBytes = uint64_t{16} << 20;
constexpr uint64_t kSmallBlobFileBytes = uint64_t{1} << 20;

// Only neighbours can be merged within level 0.
TableFiles SmallTables(const rocksdb::ColumnFamilyMetaData& meta) {
  const TableFiles files = meta.levels[0].files;
  size_t count = 0;
  while (count < files.size() && SizeOfTables(files.first(count + 1)) <= kMergedTableBytes) ++count;
  return files.first(count);
}

std::vector<rocksdb::BlobMetaData> SmallBlobFiles(const rocksdb::ColumnFamilyMetaData& meta) {
  std::vector<rocksdb::BlobMetaData> files = meta.blob_files;
  std::erase_if(files, [](const auto& file) { return file.blob_file_size >= kSmallBlobFileBytes; });
  if (files.size() < kManyBlobFiles) files.clear();
  return files;
}

bool HasKeys(TableFiles files, const std::vector<std::string>& keys) {
  return std::any_of(files.begin(), files.end(), [&](const auto& file) { return MayHaveValues(file, keys); });
}

uint64_t InputOf(const std::vector<TableRewrite>& rewrites) {
  uint64_t bytes = 0;
  for (const TableRewrite& rewrite : rewrites) bytes += rewrite.input_bytes();
  return bytes;
}

struct MovedValues {
  std::vector<std::string> keys;       // sorted
  std::vector<TableRewrite> rewrites;  // below level 0
  uint64_t bytes = 0;
};

// Chooses small blob files whose values can be moved without the rewrite of a large table.
rocksdb::Status ChooseValues(rocksdb::DB& db, const rocksdb::ColumnFamilyMetaData& meta, MovedValues* moved) {
  const TableFiles large_tables = TableFiles(meta.levels[0].files).subspan(SmallTables(meta).size());
  size_t chosen = 0;
  for (const rocksdb::BlobMetaData& file : SmallBlobFiles(meta)) {
    if (moved->bytes + file.blob_file_size > kMergedBlobBytes) break;
    std::vector<std::string> keys;
    if (rocksdb::Status read = ReadBlobKeys(db, file, &keys); !read.ok()) return read;
    std::sort(keys.begin(), keys.end());
    if (HasKeys(large_tables, keys) ||
        InputOf(TablesWithValues(meta, keys, kMergedTableBytes)) > kMergedTableBytes)
      continue;
    moved->keys.insert(moved->keys.end(), keys.begin(), keys.end());
    moved->bytes += file.blob_file_size;
    ++chosen;
  }
  std::sort(moved->keys.begin(), moved->keys.end());
  moved->rewrites = TablesWithValues(meta, moved->keys, kMergedTableBytes);
  // Each rewrite leaves a blob file of its own.
  if (chosen < kManyBlobFiles / 2 + moved->rewrites.size()) *moved = {};
  return rocksdb::Status::OK();
}

}  // namespace

rocksdb::Status MergeSmallRocksFiles(rocksdb::DB& db, DiskBudget& budget, const std::atomic<bool>& stop) {
  rocksdb::ColumnFamilyMetaData meta;
  db.GetColumnFamilyMetaData(&meta);
  RocksCompactionGate& gate = RocksCompactionGate::Of(db);
  if ((SmallTables(meta).size() < kManyTables && SmallBlobFiles(meta).empty()) || gate.HasWork(db))
    return rocksdb::Status::OK();
  gate.Acquire(db, stop);
  const absl::Cleanup release = [&] { gate.Release(db); };
  meta = {};
  db.GetColumnFamilyMetaData(&meta);

  MovedValues moved;
  if (rocksdb::Status read = ChooseValues(db, meta, &moved); !read.ok()) return read;
  std::vector<TableRewrite> rewrites = std::move(moved.rewrites);
  if (const TableFiles tables = SmallTables(meta);
      tables.size() >= kManyTables || HasKeys(tables, moved.keys))
    rewrites.insert(rewrites.begin(), {{tables}, 0});
  const uint64_t bytes = moved.bytes + InputOf(rewrites);
  if (std::cmp_greater(bytes, budget.Surplus())) return rocksdb::Status::OK();
  const DiskBudget::Loan loan(budget, bytes);
  for (const TableRewrite& rewrite : rewrites) {
    if (stop) break;
    rocksdb::Status status = RewriteTables(db, rewrite, db.GetOptions().target_file_size_base, moved.keys);
    // If two files share a key, RocksDB has rewritten the second one with the first, and no longer knows it.
    if (!status.ok() && !status.IsInvalidArgument()) return status;
  }
  return rocksdb::Status::OK();
}

}  // namespace kvd::storage
