#include "storage/engine/rocks_compaction_gate.h"

#include <algorithm>
#include <chrono>
#include <string_view>
#include <utility>

#include "base/check.h"
#include "storage/engine/rocks_levels.h"

namespace kvd::storage {
namespace {

constexpr std::string_view kGateName = "kvd.CompactionGate";
// RocksDB asks a closed limiter again every 10 ms.
constexpr std::chrono::milliseconds kGatePoll{5};
constexpr int kPollsForTurn = 4;
// A compaction that has not begun after so many polls is held back by an error.
constexpr int kPollsForStart = 20;

bool IsCompactionDue(rocksdb::DB& db) {
  uint64_t due = 0;
  db.GetIntProperty(rocksdb::DB::Properties::kCompactionPending, &due);
  return due != 0;
}

// Compactions do not move large values, so only tables count.
uint64_t LargestCompaction(const rocksdb::ColumnFamilyMetaData& meta) {
  uint64_t largest = meta.levels[0].size + meta.levels[TopSortedLevel(meta)].size;
  for (size_t level = 1; level + 1 < meta.levels.size(); ++level) {
    const TableFiles files = meta.levels[level].files;
    for (size_t i = 0; i < files.size(); ++i) {
      const TableFiles lower = OverlappingTables(meta.levels[level + 1].files, files.subspan(i, 1));
      // RocksDB adds the neighbours that overlap the same files.
      if (!lower.empty())
        largest = std::max(largest, SizeOfTables(lower) + SizeOfTables(OverlappingTables(files, lower)));
    }
  }
  return largest;
}

}  // namespace

// The option disable_auto_compactions would do the same. But a change of it writes a file, and turns the delay of
// writes off.
void RocksCompactionGate::AddTo(rocksdb::Options& options, std::shared_ptr<DiskBudget> budget) {
  const auto gate = std::make_shared<RocksCompactionGate>(
      std::move(budget), options.level0_stop_writes_trigger - options.max_write_buffer_number);
  options.compaction_thread_limiter = gate->limiter_;
  options.listeners.push_back(gate);
}

RocksCompactionGate& RocksCompactionGate::Of(rocksdb::DB& db) {
  const auto listeners = db.GetDBOptions().listeners;
  const auto found = std::find_if(listeners.begin(), listeners.end(),
                                  [](const auto& listener) { return listener->Name() == kGateName; });
  KVD_CHECK(found != listeners.end(), "the database has no compaction gate");
  return *std::static_pointer_cast<RocksCompactionGate>(*found);
}

RocksCompactionGate::RocksCompactionGate(std::shared_ptr<DiskBudget> budget, int most_level0_files)
    : budget_(std::move(budget)),
      most_level0_files_(static_cast<size_t>(most_level0_files)),
      limiter_(rocksdb::NewConcurrentTaskLimiter(std::string(kGateName), 0)) {}

const char* RocksCompactionGate::Name() const {
  return kGateName.data();
}

void RocksCompactionGate::Update(rocksdb::DB& db) {
  const base::MutexLock lock(mutex_);
  if (!has_inherited_work_) has_inherited_work_ = IsCompactionDue(db);
  uint64_t tables = 0;
  uint64_t unflushed = 0;
  db.GetIntProperty(rocksdb::DB::Properties::kLiveSstFilesSize, &tables);
  db.GetIntProperty(rocksdb::DB::Properties::kCurSizeAllMemTables, &unflushed);
  const int64_t surplus = budget_ != nullptr ? budget_->Surplus() : INT64_MAX;
  // A quarter more is for the writes that arrive during the compaction.
  const auto fits = [&](uint64_t bytes) {
    return std::cmp_less_equal(bytes + bytes / 4 + unflushed, surplus);
  };
  rocksdb::ColumnFamilyMetaData meta;
  if (!fits(tables)) db.GetColumnFamilyMetaData(&meta);
  lacks_space_ = !fits(tables) && !fits(LargestCompaction(meta));
  // With more files RocksDB stops all writes, also deletions. The compaction is then not optional.
  const bool holds = lacks_space_ && meta.levels[0].files.size() < most_level0_files_;
  limiter_->SetMaxOutstandingTask(acquired_ || holds ? 0 : -1);
}

// Without the loan, a snapshot could take the space that the compaction is going to write.
void RocksCompactionGate::OnCompactionBegin(rocksdb::DB* db, const rocksdb::CompactionJobInfo& job) {
  // A single file is usually moved to the next level, which writes nothing.
  if (budget_ == nullptr || job.input_files.size() < 2) return;
  uint64_t bytes = 0;
  for (const std::string& path : job.input_files) {
    if (uint64_t size = 0; db->GetEnv()->GetFileSize(path, &size).ok()) bytes += size;
  }
  const base::MutexLock lock(mutex_);
  running_.emplace(*budget_, bytes);
}

void RocksCompactionGate::OnCompactionCompleted(rocksdb::DB* db, const rocksdb::CompactionJobInfo& job) {
  {
    const base::MutexLock lock(mutex_);
    // The move of a single file is no progress that could be lost.
    if (job.stats.total_output_bytes > 0 || !job.status.ok()) has_inherited_work_ = false;
    running_.reset();
  }
  Update(*db);
}

bool RocksCompactionGate::HasWork(rocksdb::DB& db) const {
  return limiter_->GetOutstandingTask() > 0 || (!lacks_space_ && IsCompactionDue(db));
}

void RocksCompactionGate::AwaitInheritedWork(rocksdb::DB& db) {
  base::CondVar never;
  const base::MutexLock lock(mutex_);
  for (int idle = 0; has_inherited_work_ == true && idle < kPollsForStart && HasWork(db);) {
    never.WaitFor(mutex_, kGatePoll);
    idle = limiter_->GetOutstandingTask() > 0 ? 0 : idle + 1;
  }
}

void RocksCompactionGate::Acquire(rocksdb::DB& db, const std::atomic<bool>& stop) {
  Update(db);
  base::CondVar never;
  const base::MutexLock lock(mutex_);
  const bool due = !acquired_ && !lacks_space_ && IsCompactionDue(db);
  for (int i = 0; due && i < kPollsForTurn && limiter_->GetOutstandingTask() == 0; ++i)
    never.WaitFor(mutex_, kGatePoll);
  acquired_ = true;
  limiter_->SetMaxOutstandingTask(0);
  // RocksDB asks the limiter under its mutex. This call takes that mutex, so the count is complete afterwards.
  IsCompactionDue(db);
  while (limiter_->GetOutstandingTask() > 0 && !stop) never.WaitFor(mutex_, kGatePoll);
}

void RocksCompactionGate::Release(rocksdb::DB& db) {
  {
    const base::MutexLock lock(mutex_);
    acquired_ = false;
  }
  Update(db);
}

}  // namespace kvd::storage
