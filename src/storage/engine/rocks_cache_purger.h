// Frees the blocks of deleted files in RocksDB's block cache.
//
// RocksDB evicts a block only when the cache is full. Each new table file adds its index and its filter. So steady
// writes would fill the cache with blocks of deleted files. RocksDB 7.8 cannot evict the blocks of one file.
//
// This listener counts the bytes of new files. When they reach twice the size of the database, it evicts all unpinned
// blocks after the next compaction. The threshold keeps the bytes to read again at half of those written, or less.
//
// Thread-safety: thread-safe; RocksDB calls it on its background threads. It shares the ownership of the cache, which
// must serve only this database and must have no strict capacity limit. Errors: none.
#pragma once

#include <rocksdb/cache.h>
#include <rocksdb/listener.h>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>

namespace kvd::storage {

class RocksCachePurger final : public rocksdb::EventListener {
 public:
  explicit RocksCachePurger(std::shared_ptr<rocksdb::Cache> cache);

  void OnTableFileCreated(const rocksdb::TableFileCreationInfo& info) override;
  void OnBlobFileCreated(const rocksdb::BlobFileCreationInfo& info) override;
  void OnCompactionCompleted(rocksdb::DB* db, const rocksdb::CompactionJobInfo& info) override;

 private:
  const std::shared_ptr<rocksdb::Cache> cache_;
  const size_t capacity_bytes_;
  std::atomic<uint64_t> written_bytes_{0};  // since the last eviction
};

}  // namespace kvd::storage
