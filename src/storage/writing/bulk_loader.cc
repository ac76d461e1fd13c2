#include "storage/writing/bulk_loader.h"

#include <rocksdb/sst_file_writer.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "base/bytes.h"

namespace kvd::storage {
namespace {

constexpr uint64_t kPartOfAll = 8;  // a run is at least this part of the runs before it
constexpr size_t kChunkBytes = size_t{4} << 20;
// Compression takes a quarter of the time. It is left out if it makes files smaller by less than a fifth.
constexpr double kWorthCompressing = 0.8;
constexpr size_t kCompressedAnyway = 8;  // every so many files, to see whether the records have changed

rocksdb::Slice SliceOf(std::string_view s) {
  return rocksdb::Slice(s.data(), s.size());
}

}  // namespace

// The options of RocksDB for new files.
struct BulkLoader::Compression {
  explicit Compression(const rocksdb::Options& options) : with(options), without(options) {
    without.compression_per_level.clear();
    without.compression = without.bottommost_compression = rocksdb::kNoCompression;
  }

  const rocksdb::Options with;
  rocksdb::Options without;
  std::atomic<bool> is_worth_it{true};  // by the last compressed file
};

// Table files with ascending keys.
class BulkLoader::Files {
 public:
  // A new file begins after `file_bytes`; 0: there is only one.
  Files(Compression& compression, std::string path, uint64_t file_bytes, base::Executor& syncing)
      : compression_(compression), path_(std::move(path)), file_bytes_(file_bytes), syncing_(syncing) {}
  ~Files() { AwaitSynced(); }

  void Add(std::string_view key, std::string_view value, bool deleted) {
    if (!status_.ok()) return;
    if (writer_ == nullptr) {
      compresses_ = compression_.is_worth_it || paths_.size() % kCompressedAnyway == kCompressedAnyway - 1;
      const rocksdb::Options& options = compresses_ ? compression_.with : compression_.without;
      // The member that starts next reads the files, so they stay in the page cache.
      writer_ = std::make_unique<rocksdb::SstFileWriter>(rocksdb::EnvOptions(options), options, nullptr,
                                                         /*invalidate_page_cache=*/false);
      bytes_ = 0;
      paths_.push_back(path_ + "-" + std::to_string(paths_.size()) + ".sst");
      status_ = writer_->Open(paths_.back());
      if (!status_.ok()) return;
    }
    bytes_ += key.size() + value.size();
    status_ = deleted ? writer_->Delete(SliceOf(key)) : writer_->Put(SliceOf(key), SliceOf(value));
    if (file_bytes_ > 0 && writer_->FileSize() >= file_bytes_) Close();
  }
  void Close() {
    if (writer_ == nullptr || !status_.ok()) return;
    synced_.push_back(std::make_unique<Synced>());
    syncing_.Post([this, writer = std::move(writer_), synced = synced_.back().get(), bytes = bytes_,
                   compresses = compresses_] {
      rocksdb::ExternalSstFileInfo file;
      synced->status = writer->Finish(&file);
      if (compresses) {
        compression_.is_worth_it =
            static_cast<double>(file.file_size) < kWorthCompressing * static_cast<double>(bytes);
      }
      synced->done.count_down();
    });
  }
  // Moves the files into the database. REQUIRES: Close was called.
  rocksdb::Status MoveTo(rocksdb::DB& db) {
    AwaitSynced();
    for (const std::unique_ptr<Synced>& synced : synced_) {
      if (status_.ok()) status_ = synced->status;
    }
    if (!status_.ok() || paths_.empty()) return status_;
    rocksdb::IngestExternalFileOptions options;
    options.move_files = true;
    options.write_global_seqno = false;
    return db.IngestExternalFile(paths_, options);
  }

 private:
  struct Synced {
    rocksdb::Status status;
    std::latch done{1};
  };
  void AwaitSynced() {
    for (const std::unique_ptr<Synced>& synced : synced_) synced->done.wait();
  }

  Compression& compression_;
  const std::string path_;
  const uint64_t file_bytes_;
  base::Executor& syncing_;
  std::vector<std::unique_ptr<Synced>> synced_;
  std::unique_ptr<rocksdb::SstFileWriter> writer_;
  bool compresses_ = true;  // the file of `writer_`
  uint64_t bytes_ = 0;      // of its records
  std::vector<std::string> paths_;
  rocksdb::Status status_;
};

// Records in memory, in the order in which they came.
class BulkLoader::Run {
 public:
  void Add(std::string_view key, std::string_view value, bool deleted) {
    const size_t size = key.size() + value.size();
    if (size > left_) {
      left_ = std::max(size, kChunkBytes);
      chunks_.push_back(std::make_unique_for_overwrite<char[]>(left_));
      next_ = chunks_.back().get();
      bytes_ += left_;
    }
    std::memcpy(next_, key.data(), key.size());
    if (!value.empty()) std::memcpy(next_ + key.size(), value.data(), value.size());
    entries_.push_back({next_, 0, static_cast<uint32_t>(key.size()),
                        deleted ? Entry::kDeleted : static_cast<uint32_t>(value.size())});
    next_ += size;
    left_ -= size;
  }

  // `is_first`: no earlier run has the deleted keys.
  void WriteTo(Files& files, bool is_first) {
    Sort(entries_.begin(), entries_.end(), 0);
    for (size_t i = 0; i < entries_.size(); ++i) {
      const Entry& entry = entries_[i];
      if (i + 1 < entries_.size() && entries_[i + 1].Key() == entry.Key()) continue;  // replaced
      const bool deleted = entry.value_size == Entry::kDeleted;
      if (deleted && is_first) continue;
      files.Add(entry.Key(), {entry.data + entry.key_size, deleted ? 0 : entry.value_size}, deleted);
    }
    files.Close();
  }

  uint64_t memory_bytes() const { return bytes_ + entries_.size() * sizeof(Entry); }

 private:
  struct Entry {
    static constexpr uint32_t kDeleted = UINT32_MAX;

    const char* data;  // the key, then the value
    uint64_t part;     // the bytes of the key that Sort compares
    uint32_t key_size;
    uint32_t value_size;  // kDeleted: a deletion
    std::string_view Key() const { return {data, key_size}; }
  };
  using Iterator = std::vector<Entry>::iterator;

  static constexpr size_t kPartBytes = sizeof(uint64_t);

  // Sorts entries whose keys have the first `same` bytes in common. Entries with the same key keep their order.
  //
  // A comparison of keys in memory mostly waits for two cache misses. So the next eight bytes of each key are copied
  // into its entry first, and compared there.
  static void Sort(Iterator begin, Iterator end, size_t same) {
    constexpr ptrdiff_t kFew = 16;
    // Each call compares a further part. Clients could choose keys for which the calls would exhaust the stack.
    constexpr size_t kMostBytes = 1024;
    for (bool all_alike = true; all_alike; same += kPartBytes) {
      if (end - begin < kFew || same >= kMostBytes) {
        return std::stable_sort(begin, end, [same](const Entry& a, const Entry& b) {
          return a.Key().substr(same) < b.Key().substr(same);
        });
      }
      for (Iterator it = begin; it != end; ++it) {
        it->part = PartOf(it->Key().substr(same));
        all_alike = all_alike && it->part == begin->part && it->key_size > same + kPartBytes;
      }
    }
    // The end of the parts that were copied last.
    const size_t compared = same;
    // A short part is filled up with zeros, so the length decides between equal parts.
    const auto length = [compared](const Entry& e) { return std::min<size_t>(e.key_size, compared + 1); };
    std::stable_sort(begin, end, [length](const Entry& a, const Entry& b) {
      return a.part != b.part ? a.part < b.part : length(a) < length(b);
    });
    for (Iterator first = begin; first != end;) {
      const Iterator last = std::find_if(first, end, [length, first](const Entry& e) {
        return e.part != first->part || length(e) != length(*first);
      });
      if (first->key_size > compared) Sort(first, last, compared);
      first = last;
    }
  }
  static uint64_t PartOf(std::string_view rest) {
    char bytes[kPartBytes] = {};
    std::memcpy(bytes, rest.data(), std::min(rest.size(), kPartBytes));
    return base::LoadBigEndian64(bytes);
  }

  std::vector<Entry> entries_;
  std::vector<std::unique_ptr<char[]>> chunks_;
  char* next_ = nullptr;
  size_t left_ = 0;
  uint64_t bytes_ = 0;
};

BulkLoader::BulkLoader(rocksdb::DB& db, std::string dir, base::Executor& sorting, base::Executor& syncing,
                       uint64_t smallest_run_bytes)
    : db_(db),
      dir_(std::move(dir)),
      sorting_(sorting),
      syncing_(syncing),
      smallest_run_bytes_(smallest_run_bytes),
      compression_(std::make_unique<Compression>(db.GetOptions())),
      file_bytes_(compression_->with.target_file_size_base),
      ascending_(std::make_unique<Files>(*compression_, dir_ + "/load", file_bytes_, syncing)),
      run_(std::make_unique<Run>()) {}

BulkLoader::~BulkLoader() {
  if (written_ != nullptr) written_->wait();
}

void BulkLoader::PutNext(std::string_view key, std::string_view value) {
  ascending_->Add(key, value, /*deleted=*/false);
}

void BulkLoader::Put(std::string_view key, std::string_view value) {
  Add(key, value, /*deleted=*/false);
}

void BulkLoader::Delete(std::string_view key) {
  Add(key, {}, /*deleted=*/true);
}

void BulkLoader::Add(std::string_view key, std::string_view value, bool deleted) {
  run_->Add(key, value, deleted);
  if (run_->memory_bytes() >= std::max(smallest_run_bytes_, run_bytes_ / kPartOfAll)) WriteRun();
}

void BulkLoader::WriteRun() {
  // One run is written while the next one is collected.
  if (written_ != nullptr) written_->wait();
  const bool is_first = runs_.empty();
  // The first run goes to the lowest level, in files of the usual size. Each later one overlaps it, and goes
  // to level 0, where a few large files are better.
  runs_.push_back(std::make_unique<Files>(*compression_, dir_ + "/run" + std::to_string(runs_.size()),
                                          is_first ? file_bytes_ : 0, syncing_));
  run_bytes_ += run_->memory_bytes();
  writing_bytes_ = run_->memory_bytes();
  written_ = std::make_unique<std::latch>(1);
  sorting_.Post([this, is_first, run = std::move(run_), files = runs_.back().get(), done = written_.get()] {
    run->WriteTo(*files, is_first);
    writing_bytes_ = 0;
    done->count_down();
  });
  run_ = std::make_unique<Run>();
}

rocksdb::Status BulkLoader::Finish() {
  WriteRun();
  ascending_->Close();
  rocksdb::Status status = ascending_->MoveTo(db_);
  written_->wait();
  for (const std::unique_ptr<Files>& run : runs_) {
    if (status.ok()) status = run->MoveTo(db_);
  }
  return status;
}

uint64_t BulkLoader::memory_bytes() const {
  return run_->memory_bytes() + writing_bytes_;
}

}  // namespace kvd::storage
