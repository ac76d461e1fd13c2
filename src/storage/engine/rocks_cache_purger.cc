#include "storage/engine/rocks_cache_purger.h"

#include <rocksdb/db.h>
#if __has_include(<rocksdb/advanced_cache.h>)
#include <rocksdb/advanced_cache.h>  // has the class Cache from RocksDB 8 on
#endif

#include <utility>

namespace kvd::storage {

RocksCachePurger::RocksCachePurger(std::shared_ptr<rocksdb::Cache> cache)
    : cache_(std::move(cache)), capacity_bytes_(cache_->GetCapacity()) {}

void RocksCachePurger::OnTableFileCreated(const rocksdb::TableFileCreationInfo& info) {
  if (info.status.ok()) written_bytes_ += info.file_size;
}

void RocksCachePurger::OnBlobFileCreated(const rocksdb::BlobFileCreationInfo& info) {
  if (info.status.ok()) written_bytes_ += info.total_blob_bytes;
}

void RocksCachePurger::OnCompactionCompleted(rocksdb::DB* db, const rocksdb::CompactionJobInfo& /*info*/) {
  uint64_t table_bytes = 0;
  uint64_t blob_bytes = 0;
  db->GetIntProperty(rocksdb::DB::Properties::kLiveSstFilesSize, &table_bytes);
  db->GetIntProperty(rocksdb::DB::Properties::kLiveBlobFileSize, &blob_bytes);
  if (written_bytes_ < 2 * (table_bytes + blob_bytes)) return;
  written_bytes_ = 0;
  // EraseUnRefEntries would require that no block is in use.
  cache_->SetCapacity(0);
  cache_->SetCapacity(capacity_bytes_);
}

}  // namespace kvd::storage
