// Questions about the table files of a RocksDB database, for planning its compactions.
//
// Thread-safety: pure functions. Ownership: the results point into the arguments. Sizes are in bytes.
#pragma once

#include <rocksdb/metadata.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

namespace kvd::storage {

// Neighbours in one level. Level 0 has its newest file first, and the other levels are sorted by key.
using TableFiles = std::span<const rocksdb::SstFileMetaData>;

inline uint64_t SizeOfTables(TableFiles files) {
  uint64_t bytes = 0;
  for (const rocksdb::SstFileMetaData& file : files) bytes += file.size;
  return bytes;
}

// The files of a sorted level that overlap the key range of `upper`, which is not empty.
inline TableFiles OverlappingTables(TableFiles level, TableFiles upper) {
  std::string_view first = upper.front().smallestkey;
  std::string_view last = upper.front().largestkey;
  for (const rocksdb::SstFileMetaData& file : upper) {
    first = std::min<std::string_view>(first, file.smallestkey);
    last = std::max<std::string_view>(last, file.largestkey);
  }
  const auto begin = std::partition_point(level.begin(), level.end(),
                                          [&](const auto& file) { return file.largestkey < first; });
  const auto end =
      std::partition_point(begin, level.end(), [&](const auto& file) { return file.smallestkey <= last; });
  return {begin, end};
}

// The first sorted level that has files, or else the last level.
inline size_t TopSortedLevel(const rocksdb::ColumnFamilyMetaData& meta) {
  size_t level = 1;
  while (level + 1 < meta.levels.size() && meta.levels[level].files.empty()) ++level;
  return level;
}

}  // namespace kvd::storage
