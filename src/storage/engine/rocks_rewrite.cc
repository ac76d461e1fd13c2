#include "storage/engine/rocks_rewrite.h"

#include <rocksdb/compaction_filter.h>
#include <rocksdb/file_system.h>
#include <rocksdb/sst_partitioner.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "storage/records.h"

namespace kvd::storage {
namespace {

// CompactFiles has no arguments for a filter or a partitioner. It creates both on the caller's thread.
struct RunningRewrite {
  TableFiles align_with;
  std::span<const std::string> moved_keys;
};
RunningRewrite& RewriteOfThisThread() {
  thread_local RunningRewrite rewrite;
  return rewrite;
}

// Decides where compactions start a new table file:
//  - between two tables, so that whole files of the history can be moved or deleted;
//  - in the table kLarge after 256 KB of keys, so that moving some large values rewrites few keys;
//  - as TableRewrite::align_with says.
class Partitioner final : public rocksdb::SstPartitioner {
 public:
  const char* Name() const override { return "kvd.Partitioner"; }
  rocksdb::PartitionerResult ShouldPartition(const rocksdb::PartitionerRequest& request) override {
    const rocksdb::Slice& last = *request.prev_user_key;
    const rocksdb::Slice& next = *request.current_user_key;
    while (!ahead_.empty() && last.compare(ahead_.front().smallestkey) >= 0) ahead_ = ahead_.subspan(1);
    const bool ends = last.empty() || next.empty() || last[0] != next[0] ||
                      (next[0] == kLargeTable && request.current_output_file_size >= kLargeKeysBytes) ||
                      (!ahead_.empty() && next.compare(ahead_.front().smallestkey) >= 0);
    return ends ? rocksdb::kRequired : rocksdb::kNotRequired;
  }
  bool CanDoTrivialMove(const rocksdb::Slice& smallest, const rocksdb::Slice& largest) override {
    return !smallest.empty() && !largest.empty() && smallest[0] == largest[0];
  }

 private:
  static constexpr char kLargeTable = static_cast<char>(Table::kLarge);
  static constexpr uint64_t kLargeKeysBytes = 256 << 10;

  TableFiles ahead_ = RewriteOfThisThread().align_with;
};

class PartitionerFactory final : public rocksdb::SstPartitionerFactory {
 public:
  const char* Name() const override { return "kvd.PartitionerFactory"; }
  std::unique_ptr<rocksdb::SstPartitioner> CreatePartitioner(
      const rocksdb::SstPartitioner::Context&) const override {
    return std::make_unique<Partitioner>();
  }
};

// Replaces values by themselves. RocksDB stores a replaced value in a new blob file, and counts the old one as garbage.
class ValueMover final : public rocksdb::CompactionFilter {
 public:
  const char* Name() const override { return "kvd.ValueMover"; }
  // After kUndetermined, RocksDB reads the value and calls FilterV2.
  Decision FilterBlobByKey(int, const rocksdb::Slice& key, std::string*, std::string*) const override {
    moves_ = std::binary_search(keys_.begin(), keys_.end(), key.ToStringView());
    return moves_ ? Decision::kUndetermined : Decision::kKeep;
  }
  Decision FilterV2(int, const rocksdb::Slice&, ValueType type, const rocksdb::Slice& value,
                    std::string* new_value, std::string*) const override {
    if (!std::exchange(moves_, false) || type != ValueType::kValue) return Decision::kKeep;
    new_value->assign(value.data(), value.size());
    return Decision::kChangeValue;
  }

 private:
  const std::span<const std::string> keys_ = RewriteOfThisThread().moved_keys;
  mutable bool moves_ = false;
};

class ValueMoverFactory final : public rocksdb::CompactionFilterFactory {
 public:
  const char* Name() const override { return "kvd.ValueMoverFactory"; }
  std::unique_ptr<rocksdb::CompactionFilter> CreateCompactionFilter(
      const rocksdb::CompactionFilter::Context&) override {
    return RewriteOfThisThread().moved_keys.empty() ? nullptr : std::make_unique<ValueMover>();
  }
};

// The format is in RocksDB's db/blob/blob_log_format.h.
constexpr uint64_t kBlobFileHeaderBytes = 30;
constexpr uint64_t kBlobHeaderBytes = 32;

// Key size, value size, expiry, and the masked checksum of these.
bool IsBlobHeader(const char* bytes) {
  constexpr size_t kCheckedBytes = 24;
  const uint32_t crc = base::Crc32c(0, {bytes, kCheckedBytes});
  return base::LoadLittleEndian32(bytes + kCheckedBytes) == ((crc >> 15) | (crc << 17)) + 0xa282ead8;
}

}  // namespace

void SetRewriteOptions(rocksdb::Options& options) {
  options.sst_partitioner_factory = std::make_shared<PartitionerFactory>();
  options.compaction_filter_factory = std::make_shared<ValueMoverFactory>();
  options.periodic_compaction_seconds = 0;  // with a filter, RocksDB would rewrite each file every 30 days
}

uint64_t TableRewrite::input_bytes() const {
  uint64_t bytes = 0;
  for (const TableFiles files : inputs) bytes += SizeOfTables(files);
  return bytes;
}

rocksdb::Status RewriteTables(rocksdb::DB& db, const TableRewrite& rewrite, uint64_t file_bytes,
                              const std::vector<std::string>& moved_keys) {
  std::vector<std::string> names;
  for (const TableFiles files : rewrite.inputs) {
    for (const rocksdb::SstFileMetaData& file : files) names.push_back(file.relative_filename);
  }
  rocksdb::CompactionOptions options;
  options.compression = rocksdb::kDisableCompressionOption;  // means that of the database
  options.output_file_size_limit = file_bytes;
  options.max_subcompactions = 1;
  RewriteOfThisThread() = {rewrite.align_with, moved_keys};
  rocksdb::Status status = db.CompactFiles(options, names, static_cast<int>(rewrite.output_level));
  RewriteOfThisThread() = {};
  return status;
}

bool MayHaveValues(const rocksdb::SstFileMetaData& file, const std::vector<std::string>& keys) {
  const auto key = std::lower_bound(keys.begin(), keys.end(), file.smallestkey);
  return file.oldest_blob_file_number != 0 && key != keys.end() && *key <= file.largestkey;
}

std::vector<TableRewrite> TablesWithValues(const rocksdb::ColumnFamilyMetaData& meta,
                                           const std::vector<std::string>& keys, uint64_t file_bytes) {
  std::vector<TableRewrite> rewrites;
  for (size_t level = 1; level < meta.levels.size(); ++level) {
    size_t count = 0;
    for (TableFiles files = meta.levels[level].files; !files.empty(); files = files.subspan(count)) {
      count = 1;
      if (!MayHaveValues(files.front(), keys)) continue;
      while (count < files.size() && MayHaveValues(files[count], keys) &&
             SizeOfTables(files.first(count + 1)) <= file_bytes)
        ++count;
      rewrites.push_back({{files.first(count)}, level});
    }
  }
  return rewrites;
}

// It steps over damage, because a reclaim is how an operator gets rid of a damaged value after deleting it.
rocksdb::Status ReadBlobKeys(rocksdb::DB& db, const rocksdb::BlobMetaData& blobs,
                             std::vector<std::string>* keys) {
  constexpr uint64_t kPageBytes = 4096;
  const std::string path =
      blobs.blob_file_path + (blobs.blob_file_name.starts_with('/') ? "" : "/") + blobs.blob_file_name;
  std::unique_ptr<rocksdb::FSRandomAccessFile> file;
  rocksdb::Status status = db.GetFileSystem()->NewRandomAccessFile(path, {}, &file, nullptr);
  std::string buffer;
  const auto read = [&](uint64_t offset, uint64_t count) {
    rocksdb::Slice bytes;
    buffer.resize(std::min(count, blobs.blob_file_size));
    const rocksdb::IOStatus result = file->Read(offset, buffer.size(), {}, &bytes, buffer.data(), nullptr);
    if (!result.IsCorruption()) status = result;
    return result.ok() ? bytes : rocksdb::Slice();
  };
  for (uint64_t offset = kBlobFileHeaderBytes;
       status.ok() && offset + kBlobHeaderBytes < blobs.blob_file_size;) {
    rocksdb::Slice bytes = read(offset, std::max(kBlobHeaderBytes, kPageBytes - offset % kPageBytes));
    if (bytes.size() < kBlobHeaderBytes) offset += kPageBytes - offset % kPageBytes;
    for (; bytes.size() >= kBlobHeaderBytes && !IsBlobHeader(bytes.data()); ++offset) bytes.remove_prefix(1);
    if (bytes.size() < kBlobHeaderBytes) continue;
    const uint64_t key_bytes = std::min(base::LoadLittleEndian64(bytes.data()), blobs.blob_file_size);
    const uint64_t value_bytes =
        std::min(base::LoadLittleEndian64(bytes.data() + sizeof key_bytes), blobs.blob_file_size);
    keys->push_back(read(offset + kBlobHeaderBytes, key_bytes).ToString());
    offset += kBlobHeaderBytes + key_bytes + value_bytes;
  }
  return status;
}

}  // namespace kvd::storage
