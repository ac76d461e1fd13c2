// Fills a new RocksDB database with sorted table files, without memtables and compactions. Private to
// storage.
//
// Records that come in ascending order are written at once. The others are collected, and written in runs of
// sorted records on the executor `sorting`. Files are synced on the executor `syncing`, so that building them
// continues. Runs overlap; the member merges them later. There are at most about twenty, since they grow with
// the data.
//
// Thread-compatible. After an error all calls do nothing, and Finish returns the error.
#pragma once

#include <rocksdb/db.h>
#include <rocksdb/options.h>
#include <rocksdb/status.h>

#include <atomic>
#include <cstdint>
#include <latch>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/executor.h"

namespace kvd::storage {

class BulkLoader {
 public:
  // Writes files below `dir`, the directory of the open database `db`. The arguments must outlive this
  // object, and `syncing` must outlive `sorting`, whose tasks post to it.
  BulkLoader(rocksdb::DB& db, std::string dir, base::Executor& sorting, base::Executor& syncing,
             uint64_t smallest_run_bytes);
  ~BulkLoader();

  // REQUIRES: `key` is greater than all keys of earlier calls of this function.
  void PutNext(std::string_view key, std::string_view value);
  // In any order; a later change of a key replaces an earlier one. No key may come to both this and PutNext.
  void Put(std::string_view key, std::string_view value);
  void Delete(std::string_view key);
  // Adds all files to the database. They are durable then.
  rocksdb::Status Finish();

  uint64_t memory_bytes() const;

 private:
  struct Compression;
  class Files;
  class Run;

  void Add(std::string_view key, std::string_view value, bool deleted);
  void WriteRun();

  rocksdb::DB& db_;
  const std::string dir_;
  base::Executor& sorting_;
  base::Executor& syncing_;
  const uint64_t smallest_run_bytes_;
  const std::unique_ptr<Compression> compression_;
  const uint64_t file_bytes_;  // the usual size of a file
  std::unique_ptr<Files> ascending_;
  std::unique_ptr<Run> run_;  // that is being collected
  uint64_t run_bytes_ = 0;    // of all runs so far
  std::vector<std::unique_ptr<Files>> runs_;
  std::unique_ptr<std::latch> written_;  // the last run; null: there is none
  std::atomic<uint64_t> writing_bytes_{0};
};

}  // namespace kvd::storage
