#include "storage/engine/rocks_engine.h"

#include <rocksdb/cache.h>
#include <rocksdb/db.h>
#include <rocksdb/filter_policy.h>
#include <rocksdb/listener.h>
#include <rocksdb/rate_limiter.h>
#include <rocksdb/slice_transform.h>
#include <rocksdb/sst_file_manager.h>
#include <rocksdb/table.h>
#include <rocksdb/utilities/checkpoint.h>
#include <rocksdb/version.h>
#include <rocksdb/write_batch.h>

#include <algorithm>
#include <atomic>
#include <cstdarg>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <system_error>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/crc32c.h"
#include "base/io_error.h"
#include "base/log.h"
#include "base/mutex.h"
#include "storage/engine/damage.h"
#include "storage/engine/rocks_cache_purger.h"
#include "storage/engine/rocks_calls.h"
#include "storage/engine/rocks_compaction_gate.h"
#include "storage/engine/rocks_files.h"
#include "storage/engine/rocks_guards.h"
#include "storage/engine/rocks_open.h"
#include "storage/engine/rocks_reclaim.h"
#include "storage/engine/rocks_rewrite.h"
#include "storage/engine/rocks_small_files.h"
#include "storage/engine/rocks_verify.h"
#include "storage/engine/rocks_writeback.h"
#include "storage/engine/trial_files.h"
#include "storage/records.h"
#include "storage/writing/bulk_loader.h"

namespace kvd::storage {
namespace {

rocksdb::Slice ToSlice(std::string_view s) {
  return rocksdb::Slice(s.data(), s.size());
}
std::string_view ToView(const rocksdb::Slice& s) {
  return std::string_view(s.data(), s.size());
}

// Whether the error says nothing about the stored bytes. RocksCalls reports bytes that stay unreadable as corruption.
bool IsSystemError(const rocksdb::Status& status) {
  return status.IsIOError() && !status.IsPathNotFound();
}

// Returns the text of the error.
std::string NoteError(Damage& damage, std::string_view operation, const rocksdb::Status& status) {
  std::string text = std::string(operation) + ": " + status.ToString();
  IsSystemError(status) ? damage.Fail(text) : damage.Note(text);
  return text;
}

bool Succeeded(Damage& damage, std::string_view operation, const rocksdb::Status& status) {
  if (!status.ok()) damage.Report(NoteError(damage, operation, status));
  return status.ok();
}

// Sends RocksDB's warnings and errors to the member's log. RocksDB's own log file lies beside the data, and
// could not be written if the disk fails.
class EngineLogger final : public rocksdb::Logger {
 public:
  EngineLogger() : Logger(rocksdb::WARN_LEVEL) {}
  using Logger::Logv;
  void Logv(const char*, va_list) override {}  // messages without a level are details
  void LogHeader(const char*, va_list) override {}
  __attribute__((format(printf, 3, 0))) void Logv(const rocksdb::InfoLogLevel level, const char* format,
                                                  va_list values) override {
    if (level < GetInfoLogLevel() || level > rocksdb::FATAL_LEVEL) return;
    char text[1024];
    vsnprintf(text, sizeof text, format, values);
    // Each checkpoint of RocksDB 7.8 disables deletions twice, and warns of that.
    if (std::string_view(text).find("] File Deletions ") != std::string_view::npos) return;
    if (level == rocksdb::WARN_LEVEL) {
      KVD_LOG(kWarn, "storage engine", {"message", std::string_view(text)});
    } else {
      KVD_LOG(kError, "storage engine", {"message", std::string_view(text)});
    }
  }
};

// A new iterator reads ahead in each level and in each file of level 0, and holds these bytes. A scan that begins
// within a table is a slice of a snapshot or of a hash, and uses few of them.
constexpr size_t kTableReadaheadBytes = 1 << 20;
constexpr size_t kSliceReadaheadBytes = 256 << 10;

// So many files in level 0 start its compaction.
constexpr int kLevel0Files = 16;

// Whether a scan from this key reads records of keys. The other tables have a few rows, and a start scans each of them.
bool HasRecords(std::string_view lower) {
  if (lower.empty()) return true;
  const auto table = static_cast<Table>(lower[0]);
  return table == Table::kLatest || table == Table::kRevision || table == Table::kLarge;
}

bool IsFull(const rocksdb::Status& status) {
  return status.IsNoSpace();
}

// Handles errors of RocksDB's background work. Only a full disk passes while it is open. If the disk is full,
// RocksDB checks for room every few seconds, and then repeats the failed work. Until then it refuses writes,
// unless only a compaction has failed.
class DiskListener final : public rocksdb::EventListener {
 public:
  // `files`: where deleted files wait; null: nowhere.
  DiskListener(std::shared_ptr<RocksCalls> calls, std::shared_ptr<RocksFiles> files)
      : calls_(std::move(calls)), files_(std::move(files)) {}

  void OnBackgroundError(rocksdb::BackgroundErrorReason reason, rocksdb::Status* status) override {
    if (!IsFull(*status) || status->severity() >= rocksdb::Status::kFatalError) {
      if (reason != rocksdb::BackgroundErrorReason::kCompaction || !status->IsCorruption())
        return Fail(*status);
      // The compaction has changed nothing. With the error, RocksDB would refuse all writes.
      return damage().Note("compaction: " + std::exchange(*status, rocksdb::Status::OK()).ToString());
    }
    if (files_ != nullptr) files_->MakeRoom();
    if (full_.exchange(true)) return;
    KVD_LOG(kError, "the disk of the database is full; going on from memory until there is space",
            {"error", status->ToString()});
  }
  void OnErrorRecoveryEnd(const rocksdb::BackgroundErrorRecoveryInfo& info) override {
    had_recovery_ = true;
    if (!info.new_bg_error.ok()) return;
    if (full_.exchange(false)) KVD_LOG(kInfo, "the disk of the database has space again");
    recovered_.NotifyAll();
  }
  bool was_full() const { return full_; }
  Damage& damage() { return calls_->damage(); }
  base::FileSystem& paths() { return calls_->paths(); }
  // RocksDB refuses all further writes.
  void Fail(const rocksdb::Status& status) {
    // A flush reads its new file. If that read fails, the files that stay are intact.
    if (!damage().unreadable().files.empty()) damage().Fail("write: " + status.ToString());
    NoteError(damage(), "write", status);
    failed_ = true;
  }
  bool failed() const { return failed_; }
  // Returns when there may be room, at the latest after 100 ms.
  void WaitForRoom() {
    base::MutexLock lock(mutex_);
    recovered_.WaitFor(mutex_, std::chrono::milliseconds(full_ ? 100 : 1));
  }
  // Call before the database is closed. After OnErrorRecoveryEnd, RocksDB 7.8 locks the database's mutex once
  // more, in a thread that closing does not wait for. This gives that thread time to end.
  void AwaitRecoveryThread() {
    if (!had_recovery_) return;
    base::CondVar never;
    base::MutexLock lock(mutex_);
    never.WaitFor(mutex_, std::chrono::milliseconds(200));
  }

 private:
  const std::shared_ptr<RocksCalls> calls_;
  const std::shared_ptr<RocksFiles> files_;
  std::atomic<bool> failed_{false};
  std::atomic<bool> full_{false};
  std::atomic<bool> had_recovery_{false};
  base::Mutex mutex_;  // for the wait only
  base::CondVar recovered_;
};

class RocksBatch final : public WriteBatch {
 public:
  void Put(std::string_view key, std::string_view value) override {
    KVD_CHECK(batch.Put(ToSlice(key), ToSlice(value)).ok(), "a batch has no size limit");
  }
  void Delete(std::string_view key) override {
    KVD_CHECK(batch.Delete(ToSlice(key)).ok(), "a batch has no size limit");
  }
  void Clear() override { batch.Clear(); }
  size_t count() const override { return static_cast<size_t>(batch.Count()); }

  rocksdb::WriteBatch batch;
};

class RocksSnapshot final : public EngineSnapshot {
 public:
  explicit RocksSnapshot(rocksdb::DB* db) : snapshot(db->GetSnapshot()), db_(db) {}
  ~RocksSnapshot() override { db_->ReleaseSnapshot(snapshot); }

  const rocksdb::Snapshot* const snapshot;

 private:
  rocksdb::DB* const db_;
};

class RocksIterator final : public EngineIterator {
 public:
  RocksIterator(rocksdb::DB* db, Damage& damage, const IteratorOptions& options)
      : damage_(damage),
        may_give_up_(options.most_skipped > 0),
        lower_(options.lower),
        upper_(options.upper),
        lower_slice_(lower_),
        upper_slice_(upper_) {
    rocksdb::ReadOptions read;
    read.iterate_lower_bound = &lower_slice_;
    if (!upper_.empty()) read.iterate_upper_bound = &upper_slice_;
    if (options.snapshot) read.snapshot = static_cast<const RocksSnapshot*>(options.snapshot)->snapshot;
    read.fill_cache = options.keep_cached;
    // kvd writes no range deletions. With their handling on, RocksDB before 8.7 skips the rest of a level without
    // an error if it cannot read the first block of a file.
    read.ignore_range_deletions = true;
    read.max_skippable_internal_keys = static_cast<uint64_t>(options.most_skipped);
    if (!options.keep_cached && !options.short_scan && HasRecords(lower_)) {
      read.readahead_size = lower_.size() > sizeof(Table) ? kSliceReadaheadBytes : kTableReadaheadBytes;
    }
    it_.reset(db->NewIterator(read));
    if (!options.seek_to_first) return;
    it_->SeekToFirst();
    CheckStatus();
  }
  bool Valid() const override { return valid_; }
  void Next() override {
    it_->Next();
    CheckStatus();
  }
  void Seek(std::string_view key) override {
    it_->Seek(ToSlice(key));
    CheckStatus();
  }
  std::string_view key() const override { return key_; }
  std::string_view value() const override { return ToView(it_->value()); }

 private:
  void CheckStatus() {
    valid_ = it_->Valid();
    key_ = valid_ ? ToView(it_->key()) : std::string_view();
    if (valid_) return;
    const rocksdb::Status status = it_->status();
    if (!may_give_up_ || !status.IsIncomplete()) Succeeded(damage_, "iterate", status);
  }

  Damage& damage_;
  const bool may_give_up_;
  const std::string lower_;
  const std::string upper_;
  const rocksdb::Slice lower_slice_;
  const rocksdb::Slice upper_slice_;
  std::unique_ptr<rocksdb::Iterator> it_;
  // Readers ask several times for each record, and each question would pass several layers of RocksDB.
  bool valid_ = false;
  std::string_view key_;
};

// Limits the rate of writes with low priority, which are compactions. RocksDB gives flushes a high priority,
// and gives both a higher one once they delay client writes. Those are not limited.
class CompactionLimiter final : public rocksdb::RateLimiter {
 public:
  explicit CompactionLimiter(uint64_t bytes_per_second)
      : limiter_(rocksdb::NewGenericRateLimiter(static_cast<int64_t>(bytes_per_second), kRefillMicros)) {}
  void SetBytesPerSecond(int64_t rate) override { limiter_->SetBytesPerSecond(rate); }
  using RateLimiter::Request;
  void Request(const int64_t bytes, const rocksdb::Env::IOPriority priority,
               rocksdb::Statistics* statistics) override {
    if (priority == rocksdb::Env::IO_LOW) {
      WaitWhilePaused();
      limiter_->Request(bytes, priority, statistics, OpType::kWrite);
    }
  }
  int64_t GetSingleBurstBytes() const override { return limiter_->GetSingleBurstBytes(); }
  int64_t GetTotalBytesThrough(const rocksdb::Env::IOPriority priority) const override {
    return limiter_->GetTotalBytesThrough(priority);
  }
  int64_t GetTotalRequests(const rocksdb::Env::IOPriority priority) const override {
    return limiter_->GetTotalRequests(priority);
  }
  int64_t GetBytesPerSecond() const override { return limiter_->GetBytesPerSecond(); }

  // Stops a running compaction at its next write. RocksDB's own pause would wait for the compaction's end.
  void Pause(bool paused) {
    base::MutexLock lock(mutex_);
    paused_ = paused;
    resumed_.NotifyAll();
  }

 private:
  // A sync of the log can have to wait for the bytes of one such period.
  static constexpr int64_t kRefillMicros = 10'000;

  void WaitWhilePaused() {
    base::MutexLock lock(mutex_);
    while (paused_) resumed_.Wait(mutex_);
  }

  const std::unique_ptr<rocksdb::RateLimiter> limiter_;
  base::Mutex mutex_;
  base::CondVar resumed_;
  bool paused_ ABSL_GUARDED_BY(mutex_) = false;
};

// What is needed to open a database again at the end of its trial.
struct RocksTrial {
  std::string path;
  RocksOptions options;
  std::shared_ptr<TrialFiles> files;
  rocksdb::SequenceNumber found = 0;  // the state on disk
  std::vector<rocksdb::WriteBatch> writes;
};

// A RocksDB database, and what it uses.
struct OpenedRocks {
  std::unique_ptr<rocksdb::Env> env;
  std::shared_ptr<DiskListener> disk;
  std::unique_ptr<rocksdb::DB> db;
  std::unique_ptr<RocksTrial> trial;  // null: the files are open for writing
  std::shared_ptr<WritebackPace> pace;
  std::shared_ptr<base::CopyWatch> copies;
};

absl::StatusOr<OpenedRocks> OpenRocks(const std::string& path, const RocksOptions& options, bool for_loading);

class RocksEngine : public Engine {
 public:
  explicit RocksEngine(OpenedRocks opened)
      : env_(std::move(opened.env)),
        disk_(std::move(opened.disk)),
        db_(std::move(opened.db)),
        trial_(std::move(opened.trial)),
        pace_(std::move(opened.pace)),
        copies_(std::move(opened.copies)) {
    write_.disableWAL = true;
    write_at_once_ = write_;
    write_at_once_.no_slowdown = true;
    persisted_.read_tier = rocksdb::kPersistedTier;
    flush_.wait = true;
    flush_.allow_write_stall = true;
    StartCompactions();
  }
  ~RocksEngine() override {
    if (trial_ != nullptr) return;
    pace_->Hurry();
    // So that the next start has no log entries to apply again.
    rocksdb::Status status = db_->Flush(flush_);
    if (status.ok()) AwaitFlushed();
    disk_->AwaitRecoveryThread();
    if (status.ok()) status = db_->Close();
    if (!status.ok()) KVD_LOG(kError, "failed to close the storage engine", {"error", status.ToString()});
  }

  std::unique_ptr<WriteBatch> NewBatch() override { return std::make_unique<RocksBatch>(); }
  void Write(WriteBatch& batch) override {
    WaitUntil([&] { return TryWrite(batch); });
  }
  bool TryWrite(WriteBatch& batch) override {
    rocksdb::WriteBatch* const changes = &static_cast<RocksBatch&>(batch).batch;
    rocksdb::Status status = db_->Write(write_at_once_, changes);
    if (status.IsIncomplete()) {
      // RocksDB delays writes while flushes and compactions fall behind. It may only slow them down, which is
      // accepted here, or stop them until one is done.
      uint64_t stopped = 0;
      db_->GetIntProperty(rocksdb::DB::Properties::kIsWriteStopped, &stopped);
      if (stopped != 0) return false;
      status = db_->Write(write_, changes);
    }
    if (!Wrote(status)) return false;
    if (trial_ != nullptr) trial_->writes.push_back(*changes);
    return true;
  }
  void NoteCommit(size_t record_bytes) override { pace_->OnCommit(record_bytes); }
  bool WaitForRoom() override {
    disk_->WaitForRoom();
    return !disk_->failed();
  }
  Damage& damage() override { return disk_->damage(); }
  bool Get(std::string_view key, absl::FunctionRef<void(std::string_view)> use,
           const EngineSnapshot* snapshot) override {
    return Read(key, use, snapshot, /*keep_cached=*/true);
  }
  bool GetOnce(std::string_view key, absl::FunctionRef<void(std::string_view)> use,
               const EngineSnapshot* snapshot) override {
    return Read(key, use, snapshot, /*keep_cached=*/false);
  }
  void GetMany(const std::vector<std::string>& keys, bool keep_cached,
               absl::FunctionRef<void(size_t, std::string_view)> use) override {
    rocksdb::ReadOptions read;
    read.fill_cache = keep_cached;
    read.ignore_range_deletions = true;  // there are none, and the check has a cost for each key
    const std::vector<rocksdb::Slice> slices(keys.begin(), keys.end());
    std::vector<rocksdb::PinnableSlice> values(keys.size());
    std::vector<rocksdb::Status> found(keys.size());
    db_->MultiGet(read, db_->DefaultColumnFamily(), keys.size(), slices.data(), values.data(), found.data());
    for (size_t i = 0; i < keys.size(); ++i) {
      if (!found[i].IsNotFound() && Succeeded(damage(), "get", found[i])) use(i, ToView(values[i]));
    }
  }
  bool GetPersisted(std::string_view key, std::string* value) override {
    rocksdb::Status status = db_->Get(persisted_, ToSlice(key), value);
    return !status.IsNotFound() && Succeeded(damage(), "get persisted", status);
  }
  std::unique_ptr<EngineIterator> NewIterator(const IteratorOptions& options) override {
    return std::make_unique<RocksIterator>(db_.get(), damage(), options);
  }
  std::unique_ptr<EngineSnapshot> TakeSnapshot() override {
    return std::make_unique<RocksSnapshot>(db_.get());
  }
  void Flush() override {
    WaitUntil([this] { return TryFlush(); });
  }
  bool TryFlush() override {
    const WritebackPace::Awaited awaited(*pace_);
    return !WaitsForDiskSpace() && Wrote(db_->Flush(flush_)) && AwaitFlushed(/*tries=*/20);
  }
  void StartFlush() override {
    // A second memtable that waits, however small, would count as a backlog and end the pauses.
    if (IsFlushing() || WaitsForDiskSpace()) return;
    // So would the small files that early flushes add to level 0 during a long compaction.
    std::string files;
    db_->GetProperty(rocksdb::DB::Properties::kNumFilesAtLevelPrefix + "0", &files);
    if (std::strtol(files.c_str(), nullptr, 10) >= kLevel0Files + 2) return;
    rocksdb::FlushOptions options = flush_;
    options.wait = false;
    // RocksDB refuses such a flush while it has stopped writes.
    if (const rocksdb::Status status = db_->Flush(options); !status.IsTryAgain()) Wrote(status);
  }
  void CompactRange(std::string_view lower, std::string_view upper) override {
    const WritebackPace::Awaited awaited(*pace_);
    rocksdb::Slice from = ToSlice(lower), to = ToSlice(upper);
    rocksdb::CompactRangeOptions options;
    options.exclusive_manual_compaction = false;
    options.bottommost_level_compaction = rocksdb::BottommostLevelCompaction::kForceOptimized;
    options.canceled = &stop_compacting_;
    NoteCompaction(
        db_->CompactRange(options, lower.empty() ? nullptr : &from, upper.empty() ? nullptr : &to));
  }
  std::unique_ptr<Reclaim> NewReclaim(ReclaimScope scope, DiskBudget& budget) override {
    return NewRocksReclaim(*db_, scope, budget, *pace_, stop_compacting_, damage(), copies_.get(),
                           [this](const rocksdb::Status& status) { NoteCompaction(status); });
  }
  void MergeSmallFiles(DiskBudget& budget) override {
    const WritebackPace::Awaited awaited(*pace_);
    if (trial_ == nullptr && damage().error().empty())
      NoteCompaction(MergeSmallRocksFiles(*db_, budget, stop_compacting_));
  }
  void PrepareClose() override {
    pace_->Hurry();
    if (trial_ == nullptr) gate_->AwaitInheritedWork(*db_);
  }
  bool on_trial() const override { return trial_ != nullptr; }
  absl::Status EndTrial() override {
    trial_->files->ReleaseLock();
    trial_->options.on_trial = false;
    absl::StatusOr<OpenedRocks> opened = OpenRocks(trial_->path, trial_->options, /*for_loading=*/false);
    if (!opened.ok()) return opened.status();
    if (opened->db->GetLatestSequenceNumber() != trial_->found) {
      return absl::FailedPreconditionError(trial_->path + ": another process has changed the database");
    }
    db_ = std::move(opened->db);
    disk_ = std::move(opened->disk);
    env_ = std::move(opened->env);
    pace_ = std::move(opened->pace);
    StartCompactions();
    const std::unique_ptr<RocksTrial> trial = std::move(trial_);
    RocksBatch again;
    for (rocksdb::WriteBatch& write : trial->writes) {
      again.batch = std::move(write);
      Write(again);
    }
    return absl::OkStatus();
  }
  rocksdb::DB& db() { return *db_; }
  void StopCompacting() override { stop_compacting_.store(true, std::memory_order_release); }
  void PauseCompactions(bool paused) override {
    // MakeOptions sets no other kind of limiter.
    const auto limiter = std::static_pointer_cast<CompactionLimiter>(db_->GetDBOptions().rate_limiter);
    if (limiter != nullptr) limiter->Pause(paused);
  }
  EngineSizes Sizes() override {
    EngineSizes sizes;
    uint64_t all_separate = 0;
    db_->GetIntProperty(rocksdb::DB::Properties::kTotalSstFilesSize, &sizes.disk_bytes);
    db_->GetIntProperty(rocksdb::DB::Properties::kTotalBlobFileSize, &all_separate);
    db_->GetIntProperty(rocksdb::DB::Properties::kEstimateLiveDataSize, &sizes.live_bytes);
    db_->GetIntProperty(rocksdb::DB::Properties::kLiveBlobFileSize, &sizes.separate_bytes);
    db_->GetIntProperty(rocksdb::DB::Properties::kLiveBlobFileGarbageSize, &sizes.garbage_bytes);
    db_->GetIntProperty(rocksdb::DB::Properties::kCurSizeAllMemTables, &sizes.memory_bytes);
    db_->GetIntProperty(rocksdb::DB::Properties::kBlockCacheUsage, &sizes.cache_bytes);
    sizes.disk_bytes += all_separate;
    uint64_t due = 0;
    if (gate_->lacks_space()) db_->GetIntProperty(rocksdb::DB::Properties::kCompactionPending, &due);
    sizes.compaction_overdue = due != 0;
    sizes.waits_for_space = disk_->was_full();
    return sizes;
  }
  absl::Status Checkpoint(const std::string& directory) override {
    rocksdb::Checkpoint* raw = nullptr;
    rocksdb::Status status = rocksdb::Checkpoint::Create(db_.get(), &raw);
    const std::unique_ptr<rocksdb::Checkpoint> checkpoint(raw);
    if (status.ok()) status = checkpoint->CreateCheckpoint(directory, /*log_size_for_flush=*/UINT64_MAX);
    if (!status.ok()) return absl::InternalError(status.ToString());
    std::string name;
    absl::Status verified = VerifyRocksCheckpoint(disk_->paths(), directory, &name);
    if (absl::IsDataLoss(verified)) ReportFile(base::JoinPath(db_->GetName(), name), verified);
    return verified;
  }
  std::vector<std::string> Files() override { return LiveFiles().first; }
  absl::Status VerifyFile(const std::string& path, absl::FunctionRef<bool(size_t bytes)> pace) override {
    // RocksDB may delete a file, or replace CURRENT, at any time. So only a file that is in use after the second
    // failure is damaged.
    absl::Status verified;
    for (int failures = 0;; ++failures) {
      const auto [files, manifest] = LiveFiles();
      if (std::find(files.begin(), files.end(), path) == files.end()) return absl::OkStatus();
      if (failures == 2) break;
      const auto at = disk_->paths().Resolve(path, base::FileSystem::Access::kRead);
      // An open file keeps its disk space after its removal, and a reclaim may wait for that space.
      bool removed = false;
      const auto pace_until_removed = [&](size_t bytes) {
        if (!pace(bytes)) return false;
        std::error_code unknown;
        removed = !std::filesystem::exists(at->name, unknown) && !unknown;
        return !removed;
      };
      verified = at.ok() ? VerifyRocksFile(at->name, manifest, pace_until_removed) : at.status();
      if (removed) verified = absl::NotFoundError(path + " was removed while it was read");
      if (!absl::IsDataLoss(verified) && !absl::IsNotFound(verified)) return verified;
    }
    ReportFile(path, verified);
    return verified;
  }

 private:
  void ReportFile(const std::string& path, const absl::Status& error) {
    const std::string text(error.message());
    damage().NoteUnreadable(path, base::ErrnoOf(error), text);
    damage().Report(text);
  }

  bool Wrote(const rocksdb::Status& status) {
    if (!status.ok() && !IsFull(status)) disk_->Fail(status);
    return status.ok();
  }

  bool Read(std::string_view key, absl::FunctionRef<void(std::string_view)> use,
            const EngineSnapshot* snapshot, bool keep_cached) {
    rocksdb::ReadOptions read;
    read.fill_cache = keep_cached;
    if (snapshot) read.snapshot = static_cast<const RocksSnapshot*>(snapshot)->snapshot;
    rocksdb::PinnableSlice value;
    rocksdb::Status status = db_->Get(read, db_->DefaultColumnFamily(), ToSlice(key), &value);
    if (status.IsNotFound() || !Succeeded(damage(), "get", status)) return false;
    use(ToView(value));
    return true;
  }

  std::pair<std::vector<std::string>, RocksManifest> LiveFiles() {
    std::vector<std::string> files;
    RocksManifest manifest;
    Succeeded(damage(), "list files", db_->GetLiveFiles(files, &manifest.bytes, /*flush_memtable=*/false));
    for (std::string& file : files) {
      if (file.starts_with("/MANIFEST-")) manifest.name = file.substr(1);
      file.insert(0, db_->GetName());
    }
    return {std::move(files), std::move(manifest)};
  }

  void StartCompactions() {
    gate_ = &RocksCompactionGate::Of(*db_);
    gate_->Update(*db_);
  }

  void NoteCompaction(const rocksdb::Status& status) {
    // These say that the compaction was stopped or refused, and nothing about the files.
    const bool refused = status.IsIncomplete() || status.IsAborted() || status.IsCompactionTooLarge();
    if (!status.ok() && !refused && !IsFull(status)) NoteError(damage(), "compaction", status);
  }

  // RocksDB 11 resumes after a full disk only when no flush is scheduled, and each call of Flush schedules one. An
  // empty write shows the error without that effect.
  bool WaitsForDiskSpace() {
    rocksdb::WriteBatch empty;
    return disk_->was_full() && IsFull(db_->Write(write_at_once_, &empty));
  }

  bool IsFlushing() {
    uint64_t unflushed = 0;
    db_->GetIntProperty(rocksdb::DB::Properties::kNumImmutableMemTable, &unflushed);
    return unflushed > 0;
  }

  // Waits until all memtables are flushed, because after a full disk Flush of RocksDB 7.8 returns too early,
  // when the flush is only scheduled. False if they are not flushed after `tries` waits.
  bool AwaitFlushed(int tries = 1000) {
    for (int i = 0; i < tries; ++i) {
      if (!IsFlushing()) return true;
      disk_->WaitForRoom();
    }
    return false;
  }

  std::unique_ptr<rocksdb::Env> env_;
  std::shared_ptr<DiskListener> disk_;
  std::unique_ptr<rocksdb::DB> db_;
  std::unique_ptr<RocksTrial> trial_;  // null: the files are open for writing
  std::shared_ptr<WritebackPace> pace_;
  const std::shared_ptr<base::CopyWatch> copies_;
  RocksCompactionGate* gate_ = nullptr;
  rocksdb::WriteOptions write_;
  rocksdb::WriteOptions write_at_once_;
  rocksdb::ReadOptions persisted_;
  rocksdb::FlushOptions flush_;
  std::atomic<bool> stop_compacting_{false};
};

// Passes the records of the two largest tables to a BulkLoader at once, and collects the others. REQUIRES:
// the changes are those of a StoreBuilder.
class LoadBatch final : public WriteBatch {
 public:
  explicit LoadBatch(BulkLoader& loader) : loader_(loader) {}
  void Put(std::string_view key, std::string_view value) override {
    ++count_;
    if (key[0] == static_cast<char>(Table::kRevision)) {
      loader_.PutNext(key, value);
    } else if (key[0] == static_cast<char>(Table::kLatest)) {
      loader_.Put(key, value);
    } else {
      others.Put(key, value);
    }
  }
  void Delete(std::string_view key) override {
    ++count_;
    loader_.Delete(key);  // a StoreBuilder deletes latest records only
  }
  void Clear() override {
    count_ = 0;
    others.Clear();
  }
  size_t count() const override { return count_; }

  RocksBatch others;

 private:
  BulkLoader& loader_;
  size_t count_ = 0;
};

class LoadingEngine final : public RocksEngine {
 public:
  LoadingEngine(OpenedRocks opened, const std::string& path, uint64_t run_bytes, base::Executor& sorting,
                base::Executor& syncing)
      : RocksEngine(std::move(opened)), loader_(this->db(), path, sorting, syncing, run_bytes) {}

  std::unique_ptr<WriteBatch> NewBatch() override { return std::make_unique<LoadBatch>(loader_); }
  bool TryWrite(WriteBatch& batch) override {
    return RocksEngine::TryWrite(static_cast<LoadBatch&>(batch).others);
  }
  void Flush() override {
    Succeeded(damage(), "load", loader_.Finish());
    RocksEngine::Flush();
  }
  EngineSizes Sizes() override {
    EngineSizes sizes = RocksEngine::Sizes();
    sizes.memory_bytes += loader_.memory_bytes();
    return sizes;
  }

 private:
  BulkLoader loader_;
};

rocksdb::Options MakeOptions(const RocksOptions& in, rocksdb::Env* env, std::shared_ptr<DiskListener> disk) {
  rocksdb::Options o;
  o.env = env;
  o.create_if_missing = in.create_if_missing;
  o.paranoid_checks = true;
  o.listeners.push_back(std::move(disk));
  // Checks for room after the disk was full.
  o.sst_file_manager.reset(rocksdb::NewSstFileManager(env));

  // There is only one writer thread, and the Raft log replaces RocksDB's.
  o.allow_concurrent_memtable_write = false;
  o.enable_pipelined_write = false;
  o.avoid_flush_during_shutdown = in.on_trial;
  o.disable_auto_compactions = in.on_trial;
  o.write_buffer_size = in.write_buffer_bytes;
  o.max_write_buffer_number = in.max_write_buffers;
  o.min_write_buffer_number_to_merge = 1;
  // The keys of the history ascend. With the position of a table's last key as a hint, an insertion needs no
  // search. Before RocksDB 9.2 the hint and DeleteRange together corrupt the memtable, so kvd must not use that.
  o.memtable_insert_with_hint_prefix_extractor.reset(rocksdb::NewFixedPrefixTransform(1));

  // One flush and one compaction at a time. With more, RocksDB 7.8 can reorder or lose flushes after an error,
  // and can stall writes or its rate limiter for good (decision 23).
  o.max_background_jobs = 2;
  o.max_subcompactions = 1;
  o.compaction_style = rocksdb::kCompactionStyleLevel;
  o.level_compaction_dynamic_level_bytes = true;
  o.max_bytes_for_level_base = in.level_base_bytes;
  o.target_file_size_base = in.target_file_bytes;
  // Each level-0 file spans all tables, so a compaction of level 0 rewrites most of a small database. Fewer
  // compactions are cheaper. Large files start one earlier, when together they have level_base_bytes.
  o.level0_file_num_compaction_trigger = kLevel0Files;
  o.level0_slowdown_writes_trigger = 28;
  o.level0_stop_writes_trigger = 44;
  RocksCompactionGate::AddTo(o, in.budget);
  SetRewriteOptions(o);
  // Also flushes: LZ4 takes less CPU time than the kernel takes to write the bytes that it saves.
  o.compression = rocksdb::kLZ4Compression;
  // RocksDB's automatic garbage collection stays off: it rewrites the oldest blobs, with garbage or not.
  // A reclaim chooses better.
  o.enable_blob_files = true;
  o.min_blob_size = in.separate_value_bytes;
  o.blob_file_size = in.target_file_bytes;
  o.blob_compression_type = rocksdb::kLZ4Compression;
  o.blob_compaction_readahead_size = 1 << 20;
  if (in.compaction_bytes_per_second > 0) {
    o.rate_limiter = std::make_shared<CompactionLimiter>(in.compaction_bytes_per_second);
  }
  o.max_manifest_file_size = in.manifest_bytes;
#if ROCKSDB_MAJOR * 100 + ROCKSDB_MINOR >= 1009
  o.max_manifest_space_amp_pct = 0;  // so that the limit means the same in all versions
#endif
  o.bytes_per_sync = 1 << 20;
  // RocksDB would allocate 70 MB for each file, and free what it has not used. That delays the syncs of the log.
  o.allow_fallocate = false;
  // An iterator reads each large value by itself, so a scan of cold blob files depends on the kernel's readahead.
  o.advise_random_on_open = false;
  o.info_log = std::make_shared<EngineLogger>();

  rocksdb::BlockBasedTableOptions table;
  table.format_version = 5;
  table.block_size = 16 << 10;
  table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(10));
  table.block_cache = rocksdb::NewLRUCache(in.block_cache_bytes, /*num_shard_bits=*/-1);
  o.blob_cache = table.block_cache;
  o.listeners.push_back(std::make_shared<RocksCachePurger>(table.block_cache));
  table.cache_index_and_filter_blocks = true;
  table.pin_l0_filter_and_index_blocks_in_cache = true;
  o.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
  return o;
}

absl::Status OpenError(const std::string& path, const rocksdb::Status& status, RocksCalls& calls) {
  const std::string text = path + ": " + (status.ok() ? "its files cannot be examined" : status.ToString());
  if (calls.damage().unreadable().failed_reads > 0)
    return base::WithErrno(absl::DataLossError(text), calls.damage().error_number());
  if (calls.passing_errno() != 0) return base::WithErrno(absl::InternalError(text), calls.passing_errno());
  if (status.IsCorruption() || status.IsPathNotFound()) return absl::DataLossError(text);
  if (status.IsInvalidArgument()) return absl::NotFoundError(text);
  return status.IsBusy() ? absl::FailedPreconditionError(text) : absl::InternalError(text);
}

size_t CountFiles(const std::string& directory) {
  std::error_code error;
  size_t count = 0;
  for (std::filesystem::directory_iterator it(directory, error), end; !error && it != end;
       it.increment(error))
    ++count;
  return count;
}

// Each start creates a file for RocksDB's own log, which stays empty. RocksDB removes the earlier ones only after a flush,
// which a process that is killed may never make.
void RemoveEarlierLogs(rocksdb::FileSystem& files, const std::string& directory) {
  std::vector<std::string> names;
  files.GetChildren(directory, {}, &names, nullptr).PermitUncheckedError();
  std::erase_if(names, [](const std::string& name) { return !name.ends_with(".log"); });
  std::ranges::sort(names, {},
                    [](const std::string& name) { return std::strtoull(name.c_str(), nullptr, 10); });
  for (size_t i = 0; i + 1 < names.size(); ++i) {
    const std::string path = base::JoinPath(directory, names[i]);
    if (uint64_t size = 0; files.GetFileSize(path, {}, &size, nullptr).ok() && size == 0)
      files.DeleteFile(path, {}, nullptr).PermitUncheckedError();
  }
}

// Whether each file of large values is as long as the database expects. RocksDB checks only the tables when it opens
// them.
bool HasAllValues(rocksdb::DB& db) {
  rocksdb::ColumnFamilyMetaData meta;
  db.GetColumnFamilyMetaData(&meta);
  return std::all_of(
      meta.blob_files.begin(), meta.blob_files.end(), [&db](const rocksdb::BlobMetaData& file) {
        uint64_t size = 0;
        return db.GetEnv()->GetFileSize(file.blob_file_path + "/" + file.blob_file_name, &size).ok() &&
               size == file.blob_file_size;
      });
}

// Opens the newest state of which all files are there and complete. RocksDB removes the files that are newer.
rocksdb::Status OpenEarlierState(const rocksdb::Options& options, const std::string& path, rocksdb::DB** db) {
  rocksdb::Options recovery = options;
  recovery.best_efforts_recovery = true;
  recovery.disable_auto_compactions = true;
  rocksdb::Status status = OpenRocksDatabase(recovery, path, db);
  if (!status.ok()) return status;
  // If the recovery has tried a second manifest, RocksDB before 10.10 keeps tables open that point to freed
  // memory. The recovery has written a new manifest, so a normal open finds the same state.
  delete *db;
  return OpenRocksDatabase(options, path, db);
}

absl::StatusOr<OpenedRocks> OpenRocks(const std::string& path, const RocksOptions& options,
                                      bool for_loading) {
  const auto calls =
      std::make_shared<RocksCalls>(options.paths != nullptr ? *options.paths : base::PosixFileSystem());
  // RocksDB would create the directory too, but logs an error first.
  if (options.create_if_missing) calls->CreateDirIfMissing(path, {}, nullptr).PermitUncheckedError();
  rocksdb::DB* raw = nullptr;
  std::shared_ptr<RocksFiles> files;
  std::shared_ptr<rocksdb::FileSystem> file_system = calls;
  std::unique_ptr<RocksTrial> trial;
  if (options.on_trial) {
    trial = std::make_unique<RocksTrial>(
        RocksTrial{path, options, std::make_shared<TrialFiles>(calls, path), 0, {}});
    file_system = trial->files;
  } else if (options.background != nullptr && options.copies != nullptr && !for_loading) {
    file_system = files = std::make_shared<RocksFiles>(calls, *options.background, options.copies);
  }
  const auto writeback =
      std::make_shared<RocksWriteback>(file_system, base::SystemClock(), options.before_table);
  if (!for_loading) file_system = writeback;
  std::unique_ptr<rocksdb::Env> env = rocksdb::NewCompositeEnv(std::make_shared<RocksGuards>(file_system));
  auto disk = std::make_shared<DiskListener>(calls, files);
  rocksdb::Options rocks = MakeOptions(options, env.get(), disk);
  if (!for_loading) writeback->SetSteps(rocks, options.budget);
  // If RocksDB opens a database without a limit of open files, reads of these files skip the lookup in its
  // table cache. So if there are far fewer files than the limit, the limit is set after opening.
  const bool limited = options.max_open_files >= 0;
  const bool limit_later = limited && CountFiles(path) <= static_cast<size_t>(options.max_open_files) / 2;
  rocks.max_open_files = limited && !limit_later ? options.max_open_files : -1;
  rocks.verify_sst_unique_id_in_manifest =
      !for_loading;  // new files have no ID before they are in the manifest
  rocksdb::Status status = OpenRocksDatabase(rocks, path, &raw);
  if (options.is_copy && (!status.ok() || !HasAllValues(*raw))) {
    if (status.ok()) delete raw;
    // The earlier state would discard files that are only out of reach.
    if (calls->passing_errno() != 0 || !calls->damage().error().empty())
      return OpenError(path, status, *calls);
    KVD_LOG(kInfo, "the database was copied while it was in use; opening the state from before the copy",
            {"path", path}, {"missing", status.ToString()});
    status = OpenEarlierState(rocks, path, &raw);
  }
  if (!status.ok()) return OpenError(path, status, *calls);
  if (limit_later) {
    status = raw->SetDBOptions({{"max_open_files", std::to_string(options.max_open_files)}});
    if (!status.ok()) {
      delete raw;
      return OpenError(path, status, *calls);
    }
  }
  if (trial == nullptr) RemoveEarlierLogs(*calls, path);
  if (files != nullptr) files->Watch(path);
  if (trial != nullptr) trial->found = raw->GetLatestSequenceNumber();
  return OpenedRocks{std::move(env),   std::move(disk),   std::unique_ptr<rocksdb::DB>(raw),
                     std::move(trial), writeback->pace(), options.copies};
}

}  // namespace

std::string RocksVersion() {
  return rocksdb::GetRocksVersionAsString(/*with_patch=*/false);
}

void MakeRocksEnvironment() {
  rocksdb::Env::Default();
}

absl::StatusOr<std::unique_ptr<Engine>> OpenRocksEngine(const std::string& path,
                                                        const RocksOptions& options) {
  absl::StatusOr<OpenedRocks> opened = OpenRocks(path, options, /*for_loading=*/false);
  if (!opened.ok()) return opened.status();
  return std::make_unique<RocksEngine>(*std::move(opened));
}

absl::StatusOr<std::unique_ptr<Engine>> CreateRocksEngineForLoading(const std::string& path,
                                                                    const RocksOptions& options,
                                                                    base::Executor& sorting,
                                                                    base::Executor& syncing) {
  absl::StatusOr<OpenedRocks> opened = OpenRocks(path, options, /*for_loading=*/true);
  if (!opened.ok()) return opened.status();
  return std::make_unique<LoadingEngine>(*std::move(opened), path, options.load_run_bytes, sorting, syncing);
}

}  // namespace kvd::storage

// RocksDB's checksums of large values. Debian builds RocksDB for processors without an instruction for CRC-32C. In a
// backup of large values its checksums took more time than any other function of the member. These are all functions of
// RocksDB's crc32c.cc, so the linker does not take that file from the archive. This file has them because it is always
// linked. On arm64, Debian's RocksDB uses the CPU's instruction, and kvd does not.
#if defined(__x86_64__)
namespace rocksdb::crc32c {

uint32_t Extend(uint32_t crc, const char* data, size_t n) {
  return kvd::base::Crc32c(crc, {data, n});
}

uint32_t Crc32cCombine(uint32_t a, uint32_t b, size_t b_bytes) {
  return kvd::base::CombineCrc32c(a, b, b_bytes);
}

std::string IsFastCrc32Supported() {
  return "by kvd";
}

}  // namespace rocksdb::crc32c
#endif
