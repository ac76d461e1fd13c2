// Rewrites chosen table files of a RocksDB database, and chosen large values. RocksDB's CompactRange cannot do that:
// it adds all of level 0, and moves every large value that the tables refer to.
//
// Thread-safety: any thread; a call blocks until its work is done. Errors: RocksDB's status. Sizes are in bytes.
#pragma once

#include <rocksdb/db.h>

#include <cstdint>
#include <string>
#include <vector>

#include "storage/engine/rocks_levels.h"

namespace kvd::storage {

// Sets where compactions begin new files, and lets RewriteTables move values.
void SetRewriteOptions(rocksdb::Options& options);

// Borrows the files.
struct TableRewrite {
  std::vector<TableFiles> inputs;
  size_t output_level = 0;
  TableFiles align_with = {};  // a new file begins where each of these sorted files begins

  uint64_t input_bytes() const;
};

// Writes files of about `file_bytes`. The large values of `moved_keys`, which are sorted, go into new blob files.
rocksdb::Status RewriteTables(rocksdb::DB& db, const TableRewrite& rewrite, uint64_t file_bytes,
                              const std::vector<std::string>& moved_keys);

// Whether the table may refer to the large value of one of the sorted keys.
bool MayHaveValues(const rocksdb::SstFileMetaData& file, const std::vector<std::string>& keys);
// The rewrites in place of all such tables below level 0. Each has one file, or neighbours of up to `file_bytes`.
std::vector<TableRewrite> TablesWithValues(const rocksdb::ColumnFamilyMetaData& meta,
                                           const std::vector<std::string>& keys, uint64_t file_bytes);

// Appends the keys of all values in a blob file, live or not. The key of a damaged value may be missing or wrong.
rocksdb::Status ReadBlobKeys(rocksdb::DB& db, const rocksdb::BlobMetaData& blobs,
                             std::vector<std::string>* keys);

}  // namespace kvd::storage
