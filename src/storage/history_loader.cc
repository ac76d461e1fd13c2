#include "storage/history_loader.h"

#include <deque>
#include <utility>

#include "base/mutex.h"
#include "base/sites.h"
#include "storage/records.h"
#include "storage/stored_record.h"

namespace kvd::storage {
namespace {

// Either limit takes about a millisecond to read.
constexpr size_t kLoadChunkRecords = 2048;
constexpr size_t kLoadChunkStoredBytes = size_t{1} << 20;

size_t MemoryOf(const HistoryLoader::Chunk& chunk) {
  return chunk.records.capacity() * sizeof(HistoryLoader::Record) + chunk.keys.capacity();
}

// False if the record does not decode.
bool AppendToChunk(std::string_view engine_key, std::string_view value, HistoryLoader::Chunk& chunk) {
  Revision revision;
  bool tombstone = false;
  StoredRecord stored;
  if (!DecodeRevisionKey(engine_key.substr(1), &revision, &tombstone) || !DecodeStored(value, &stored))
    return false;
  KeyVersion version{.mod_main = revision.main,
                     .create_main = tombstone ? 0 : stored.kv.create_revision,
                     .version = tombstone ? 0 : stored.kv.version,
                     .mod_sub = static_cast<uint32_t>(revision.sub),
                     .tombstone = tombstone,
                     .leased = stored.kv.lease != 0,
                     .large = stored.large};
  version.set_record_bytes(tombstone ? 0 : stored.record_size);
  chunk.records.push_back({version, static_cast<uint32_t>(stored.kv.key.size()),
                           stored.large ? kNotHashed : HashOfRecord(value),
                           IsRaisedRevision(value, tombstone)});
  chunk.keys.append(stored.kv.key);
  return true;
}

HistoryLoader::Chunk ReadLoadChunk(EngineIterator& history) {
  HistoryLoader::Chunk chunk;
  const size_t max_records = KVD_BUGGIFY("storage/load one record") ? 1 : kLoadChunkRecords;
  for (size_t bytes = 0; history.Valid(); history.Next()) {
    if (chunk.records.size() == max_records || bytes >= kLoadChunkStoredBytes) return chunk;
    const std::string_view value = history.value();
    bytes += value.size();
    chunk.damaged = !AppendToChunk(history.key(), value, chunk);
    if (chunk.damaged) break;
  }
  chunk.last = true;
  return chunk;
}

}  // namespace

class HistoryLoader::Reader : public std::enable_shared_from_this<Reader> {
 public:
  Reader(Engine& engine, base::Executor& helper, size_t max_ahead_bytes)
      : helper_(helper),
        max_ahead_bytes_(max_ahead_bytes),
        history_(engine.NewIterator({.lower = TableKey(Table::kRevision, {}),
                                     .upper = TableEnd(Table::kRevision),
                                     .snapshot = nullptr,
                                     .keep_cached = false})) {}

  void Start() {
    base::MutexLock lock(mu_);
    PostIfRoom();
  }

  Chunk Next() {
    base::MutexLock lock(mu_);
    while (ready_.empty() && reading_) chunk_read_.Wait(mu_);
    if (ready_.empty()) ReadOne();
    Chunk chunk = std::move(ready_.front());
    ready_.pop_front();
    ready_bytes_ -= MemoryOf(chunk);
    PostIfRoom();
    return chunk;
  }

  void Close() {
    base::MutexLock lock(mu_);
    ended_ = true;
    while (reading_) chunk_read_.Wait(mu_);
    history_.reset();
    ready_.clear();
  }

 private:
  void PostIfRoom() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    if (ended_ || ready_bytes_ >= max_ahead_bytes_ || std::exchange(posted_, true)) return;
    helper_.Post([self = shared_from_this()] { self->ReadAhead(); });
  }

  void ReadAhead() {
    base::MutexLock lock(mu_);
    posted_ = false;
    if (ended_ || reading_) return;  // if the caller reads, it posts again afterwards
    ReadOne();
    PostIfRoom();
  }

  // Releases the lock while it reads.
  void ReadOne() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    reading_ = true;
    mu_.Unlock();
    const DamageProbe probe;
    Chunk chunk = ReadLoadChunk(*history_);
    chunk.damaged |= probe.found();
    mu_.Lock();
    reading_ = false;
    ended_ |= chunk.last;
    ready_bytes_ += MemoryOf(chunk);
    ready_.push_back(std::move(chunk));
    chunk_read_.NotifyAll();
  }

  base::Executor& helper_;
  const size_t max_ahead_bytes_;
  std::unique_ptr<EngineIterator> history_;  // used by the thread that has set reading_

  base::Mutex mu_;
  base::CondVar chunk_read_;
  std::deque<Chunk> ready_ ABSL_GUARDED_BY(mu_);
  size_t ready_bytes_ ABSL_GUARDED_BY(mu_) = 0;
  bool reading_ ABSL_GUARDED_BY(mu_) = false;
  bool posted_ ABSL_GUARDED_BY(mu_) = false;
  bool ended_ ABSL_GUARDED_BY(mu_) = false;  // the last chunk is read, or the loader is destroyed
};

HistoryLoader::HistoryLoader(Engine& engine, base::Executor& helper, size_t max_ahead_bytes)
    : reader_(std::make_shared<Reader>(engine, helper, max_ahead_bytes)) {
  reader_->Start();
}

HistoryLoader::~HistoryLoader() {
  reader_->Close();
}

HistoryLoader::Chunk HistoryLoader::Next() {
  return reader_->Next();
}

}  // namespace kvd::storage
