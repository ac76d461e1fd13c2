#include "storage/engine/rocks_writeback.h"

#include <rocksdb/db.h>
#include <rocksdb/listener.h>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

#include "base/mutex.h"

namespace kvd::storage {
namespace {

// RocksDB's own calls of RangeSync would leave the last megabyte of each file to its Sync.
class PacedFile final : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  PacedFile(std::unique_ptr<rocksdb::FSWritableFile> file, const base::Clock& clock,
            std::shared_ptr<WritebackPace> pace)
      : FSWritableFileOwnerWrapper(std::move(file)), clock_(clock), pace_(std::move(pace)) {}

  rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options,
                           rocksdb::IODebugContext* debug) override {
    constexpr uint64_t kStep = WritebackPace::kStepBytes;
    for (rocksdb::Slice rest = data; !rest.empty();) {
      const rocksdb::Slice piece(rest.data(), std::min<uint64_t>(rest.size(), kStep - size_ % kStep));
      rocksdb::IOStatus status = target()->Append(piece, options, debug);
      size_ += piece.size();
      rest.remove_prefix(piece.size());
      if (status.ok() && size_ % kStep == 0 && size_ - submitted_ >= pace_->step_bytes())
        status = Step(options, debug);
      if (!status.ok()) return status;
    }
    return rocksdb::IOStatus::OK();
  }
  rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options,
                           const rocksdb::DataVerificationInfo&, rocksdb::IODebugContext* debug) override {
    return Append(data, options, debug);
  }

 private:
  rocksdb::IOStatus Step(const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug) {
    // Other priorities are those of the manifest, and of files that RocksDB has begun while it delayed writes.
    if (GetIOPriority() == rocksdb::Env::IO_HIGH) AwaitTurn(WritebackPace::Job::kFlush);
    if (GetIOPriority() == rocksdb::Env::IO_LOW) AwaitTurn(WritebackPace::Job::kCompaction);
    const uint64_t begin = std::exchange(submitted_, size_);
    return target()->RangeSync(begin, size_ - begin, options, debug);
  }

  void AwaitTurn(WritebackPace::Job job) {
    base::Mutex mutex;
    base::CondVar never;
    const base::MutexLock lock(mutex);
    for (base::Nanos pause; (pause = TakeTurn(job)) > base::Nanos(0);) never.WaitFor(mutex, pause);
  }

  // All databases of a process share one thread for flushes and one for compactions. A database has one job of each
  // kind at a time, so a job in the queue is that of another database, and a pause would hold it back.
  base::Nanos TakeTurn(WritebackPace::Job job) {
    const auto pool = job == WritebackPace::Job::kFlush ? rocksdb::Env::HIGH : rocksdb::Env::LOW;
    std::optional<WritebackPace::Awaited> awaited;
    if (rocksdb::Env::Default()->GetThreadPoolQueueLen(pool) > 0) awaited.emplace(*pace_);
    return pace_->TakeTurn(job, clock_.Monotonic());
  }

  const base::Clock& clock_;
  const std::shared_ptr<WritebackPace> pace_;
  uint64_t size_ = 0;
  uint64_t submitted_ = 0;
};

// Tells the pace when unfinished work takes too much memory or disk space, or comes near a delay of writes.
class BacklogListener final : public rocksdb::EventListener {
 public:
  BacklogListener(std::shared_ptr<WritebackPace> pace, std::shared_ptr<DiskBudget> budget,
                  const rocksdb::Options& options)
      : pace_(std::move(pace)),
        budget_(std::move(budget)),
        little_space_(static_cast<int64_t>(2 * options.write_buffer_size)),
        many_bytes_(options.max_bytes_for_level_base * 5 / 2),
        many_files_((options.level0_file_num_compaction_trigger + options.level0_slowdown_writes_trigger) /
                    2) {}

  void OnMemTableSealed(const rocksdb::MemTableInfo&) override {
    const base::MutexLock lock(mutex_);
    if (++unflushed_ > 1) pace_->SetBehind(true);
  }
  void OnFlushCompleted(rocksdb::DB* db, const rocksdb::FlushJobInfo&) override { Update(*db); }
  void OnCompactionBegin(rocksdb::DB* db, const rocksdb::CompactionJobInfo&) override { Update(*db); }
  void OnCompactionCompleted(rocksdb::DB* db, const rocksdb::CompactionJobInfo&) override { Update(*db); }

 private:
  void Update(rocksdb::DB& db) {
    uint64_t unflushed = 0;
    rocksdb::ColumnFamilyMetaData meta;
    db.GetIntProperty(rocksdb::DB::Properties::kNumImmutableMemTable, &unflushed);
    db.GetColumnFamilyMetaData(&meta);
    const rocksdb::LevelMetaData& level0 = meta.levels[0];
    // A compaction frees its input only at its end, and the writes until then need space too.
    const bool lacks_space = budget_ != nullptr && budget_->Surplus() < little_space_;
    const base::MutexLock lock(mutex_);
    unflushed_ = unflushed;
    pace_->SetBehind(unflushed > 1 || std::cmp_greater_equal(level0.files.size(), many_files_) ||
                     level0.size >= many_bytes_ || lacks_space);
  }

  const std::shared_ptr<WritebackPace> pace_;
  const std::shared_ptr<DiskBudget> budget_;
  const int64_t little_space_;
  const uint64_t many_bytes_;  // in level 0
  const int many_files_;
  base::Mutex mutex_;
  uint64_t unflushed_ ABSL_GUARDED_BY(mutex_) = 0;  // full memtables
};

}  // namespace

void RocksWriteback::SetSteps(rocksdb::Options& options, std::shared_ptr<DiskBudget> budget) const {
  options.writable_file_max_buffer_size = WritebackPace::kStepBytes;
  // With a rate limiter, RocksDB takes 0 for 1 MiB.
  options.bytes_per_sync = UINT64_MAX;
  options.strict_bytes_per_sync = true;
  options.listeners.push_back(std::make_shared<BacklogListener>(pace_, std::move(budget), options));
}

rocksdb::IOStatus RocksWriteback::NewWritableFile(const std::string& path,
                                                  const rocksdb::FileOptions& options,
                                                  std::unique_ptr<rocksdb::FSWritableFile>* file,
                                                  rocksdb::IODebugContext* debug) {
  if (before_table_ != nullptr && path.ends_with(".sst")) {
    // Never as a lack of space, after which RocksDB would try again.
    if (const absl::Status allowed = before_table_(); !allowed.ok())
      return rocksdb::IOStatus::IOError(std::string(allowed.message()));
  }
  rocksdb::IOStatus opened = target()->NewWritableFile(path, options, file, debug);
  if (opened.ok()) *file = std::make_unique<PacedFile>(std::move(*file), clock_, pace_);
  return opened;
}

}  // namespace kvd::storage
