// Frees the blocks of deleted files in RocksDB's block cache.
//
// RocksDB evicts a block only when the cache is full, and each new table file adds its index and its filter. So a small
// database that changes all the time would fill the whole cache with blocks that nobody can read. The cache cannot list
// the blocks of one file. Instead, all unused blocks are evicted after a compaction, if the files written since the
// last eviction have twice the size of the database. Reading the live blocks again costs less than these writes did.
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
