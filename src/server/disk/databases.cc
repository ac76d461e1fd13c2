#include "server/disk/databases.h"

#include <algorithm>
#include <charconv>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "base/copy_watch.h"
#include "base/file_system.h"
#include "base/strings.h"
#include "server/disk/data_version.h"
#include "server/membership/member_files.h"
#include "storage/engine/buffered_engine.h"
#include "storage/engine/disk_budget.h"
#include "storage/engine/rocks_engine.h"
#include "storage/store.h"
#include "storage/store_stats.h"
#include "wal/log_barrier.h"

namespace kvd::server {
namespace {

constexpr std::string_view kFirstNumber = "1";

storage::RocksOptions EngineOptions(const DiskOptions& options, bool create) {
  storage::RocksOptions out;
  out.block_cache_bytes = options.block_cache_bytes;
  out.write_buffer_bytes = options.write_buffer_bytes;
  // A reclaim must be able to rewrite a file within the reserve.
  out.target_file_bytes =
      std::min(out.target_file_bytes, std::max(options.write_buffer_bytes, options.wal_segment_bytes));
  out.create_if_missing = create;
  out.max_open_files = options.max_open_files;
  return out;
}

std::shared_ptr<storage::DiskBudget> BudgetOf(const DiskOptions& options, base::FileSystem& fs) {
  return std::make_shared<storage::DiskBudget>(
      storage::DiskBudget::Options{ReserveBytesOf(options), options.wal_segment_bytes, [&options, &fs] {
                                     const absl::StatusOr<uint64_t> free = fs.FreeBytes(options.member_dir);
                                     return free.ok() ? std::optional(*free) : std::nullopt;
                                   }});
}

storage::StoreOptions StoreOptionsOf(const DiskOptions& options, std::shared_ptr<storage::StoreStats> stats,
                                     std::shared_ptr<storage::DiskBudget> budget) {
  storage::StoreOptions out;
  out.stats = std::move(stats);
  out.budget = std::move(budget);
  // As in etcd, 0 stands for the default.
  const Settings& batch = options.settings.compaction_batch_limit > 0 ? options.settings : DefaultSettings();
  out.sweep_batch_revisions = static_cast<int>(std::min<int64_t>(batch.compaction_batch_limit, INT32_MAX));
  const Settings& pause =
      options.settings.compaction_sleep_interval.count() > 0 ? options.settings : DefaultSettings();
  out.sweep_pause_ns = pause.compaction_sleep_interval.count();
  // The usual threshold can be more than a small volume holds.
  out.min_garbage_bytes = std::min(out.min_garbage_bytes, ReserveBytesOf(options));
  out.list_cache_bytes = options.list_cache_bytes;
  out.latest.most_bytes = options.latest_cache_bytes;
  // A deletion or a compaction can write all latest records that wait in memory, so they must fit into the reserve.
  // Long ones count with only a part of their length.
  const uint64_t half_reserve = ReserveBytesOf(options) / 2 * out.latest.capacity_bytes /
                                std::max(out.latest.most_bytes, out.latest.capacity_bytes);
  out.latest.due_bytes = std::min<uint64_t>(out.latest.due_bytes, half_reserve);
  return out;
}

// 0 for names that are not the number of a database.
uint64_t NumberOf(std::string_view name) {
  uint64_t number = 0;
  const auto [end, error] = std::from_chars(name.data(), name.data() + name.size(), number);
  return error == std::errc() && end == name.data() + name.size() ? number : 0;
}

}  // namespace

Databases::Databases(const DiskOptions& options, base::FileSystem& fs, base::Executor& background)
    : options_(options),
      fs_(fs),
      background_(background),
      stats_(std::make_shared<storage::StoreStats>()),
      budget_(BudgetOf(options, fs)),
      copies_(options.keep_removed > base::Nanos(0) ? std::make_shared<base::CopyWatch>(options.keep_removed)
                                                    : nullptr),
      log_barrier_(options.settings.unsafe_no_fsync ? std::make_shared<wal::LogBarrier>() : nullptr) {}

Databases::~Databases() {
  budget_->Close();
}

absl::StatusOr<bool> Databases::FindActive() {
  absl::StatusOr<std::string> number =
      base::ReadFile(fs_, base::JoinPath(options_.backend_dir, file_name::kActive));
  if (absl::IsNotFound(number.status())) return false;
  if (!number.ok()) return number.status();
  if (NumberOf(*number) == 0) return false;
  base::MutexLock lock(mutex_);
  active_ = *std::move(number);
  last_number_ = std::max(last_number_, NumberOf(active_));
  // RocksDB cannot be opened without this file, which names the others.
  return options_.open_engine ? true : fs_.Exists(base::JoinPath(PathOf(active_), "CURRENT"));
}

std::string Databases::active() const {
  base::MutexLock lock(mutex_);
  return active_;
}

std::string Databases::PathOf(std::string_view number) const {
  return base::JoinPath(options_.backend_dir, number);
}

std::string Databases::format() const {
  return options_.open_engine ? options_.engine_format
                              : absl::StrCat(kDataFormat, " rocksdb ", storage::RocksVersion());
}

absl::StatusOr<std::unique_ptr<storage::Engine>> Databases::OpenEngine(const std::string& number, bool create,
                                                                       bool on_trial) {
  if (options_.open_engine) return options_.open_engine(PathOf(number), create);
  storage::RocksOptions engine = EngineOptions(options_, create);
  engine.background = &background_;
  engine.paths = &fs_;
  engine.budget = budget_;
  engine.copies = copies_;
  engine.is_copy = is_copy_;
  engine.on_trial = on_trial;
  if (log_barrier_ != nullptr) engine.before_table = [barrier = log_barrier_] { return barrier->Pass(); };
  absl::StatusOr<std::unique_ptr<storage::Engine>> opened = storage::OpenRocksEngine(PathOf(number), engine);
  if (!opened.ok()) return opened;
  return storage::BufferSmallBatches(*std::move(opened));
}

absl::StatusOr<std::unique_ptr<storage::Store>> Databases::Open(const std::string& number) {
  absl::StatusOr<std::unique_ptr<storage::Engine>> engine = OpenEngine(number, /*create=*/false);
  if (!engine.ok()) return engine.status();
  return storage::Store::Open(std::move(*engine), background_, StoreOptionsOf(options_, stats_, budget_));
}

absl::StatusOr<std::unique_ptr<storage::Store>> Databases::OpenOnTrial(const std::string& number) {
  absl::StatusOr<std::unique_ptr<storage::Engine>> engine =
      OpenEngine(number, /*create=*/false, /*on_trial=*/true);
  if (!engine.ok()) return engine.status();
  return storage::Store::Open(std::move(*engine), background_, StoreOptionsOf(options_, stats_, budget_));
}

absl::StatusOr<std::unique_ptr<storage::Store>> Databases::CreateFirst() {
  const std::string number(kFirstNumber);
  if (absl::Status cleared = Remove(number); !cleared.ok()) return cleared;
  absl::StatusOr<std::unique_ptr<storage::Engine>> engine = OpenEngine(number, /*create=*/true);
  if (!engine.ok()) return engine.status();
  absl::StatusOr<std::unique_ptr<storage::Store>> store =
      storage::Store::Open(std::move(*engine), background_, StoreOptionsOf(options_, stats_, budget_));
  if (!store.ok()) return store.status();
  absl::Status written =
      base::WriteFileAtomically(fs_, base::JoinPath(options_.backend_dir, file_name::kActive), number);
  if (!written.ok()) return written;
  base::MutexLock lock(mutex_);
  active_ = number;
  return store;
}

std::string Databases::NewNumber() {
  base::MutexLock lock(mutex_);
  return absl::StrCat(++last_number_);
}

absl::Status Databases::Activate(const std::string& number, const std::string& file) {
  absl::Status renamed = fs_.Rename(file, base::JoinPath(options_.backend_dir, file_name::kActive));
  if (!renamed.ok()) return renamed;
  if (absl::Status synced = fs_.SyncDir(options_.backend_dir); !synced.ok()) return synced;
  if (const std::string replaced = active(); !replaced.empty()) fs_.Release(PathOf(replaced));
  if (absl::Status held = fs_.Hold(PathOf(number)); !held.ok()) return held;
  base::MutexLock lock(mutex_);
  active_ = number;
  return absl::OkStatus();
}

absl::Status Databases::Remove(std::string_view number) {
  return fs_.RemoveAll(PathOf(number));
}

absl::Status Databases::RenameOldData(std::string_view number) {
  const absl::StatusOr<bool> exists = fs_.Exists(PathOf(number));
  if (number.empty() || !exists.ok() || !*exists) return exists.status();
  absl::Status status = Remove("damaged");
  if (status.ok()) status = fs_.Rename(PathOf(number), PathOf("damaged"));
  return status.ok() ? fs_.SyncDir(options_.backend_dir) : status;
}

// A snapshot needs a file and a database.
bool Databases::HasSpaceToKeep(std::string_view number) const {
  uint64_t needed = 0;
  for (const std::string& name : fs_.List(PathOf(number)).value_or(std::vector<std::string>())) {
    const auto file = fs_.Open(base::JoinPath(PathOf(number), name), base::FileSystem::Mode::kRead);
    if (file.ok()) needed += 2 * (*file)->Size().value_or(0);
  }
  return budget_->CheckSnapshot(needed).ok();
}

absl::Status Databases::RemoveOthers(const std::set<std::string>& kept) {
  absl::StatusOr<std::vector<std::string>> names = fs_.List(options_.backend_dir);
  if (!names.ok()) return names.status();
  const std::string active = this->active();
  uint64_t last = NumberOf(active);
  for (const std::string& name : *names) {
    last = std::max(last, NumberOf(name));
    if (NumberOf(name) == 0 || name == active || active.empty() || kept.contains(name)) continue;
    if (absl::Status removed = Remove(name); !removed.ok()) return removed;
  }
  base::MutexLock lock(mutex_);
  last_number_ = std::max(last_number_, last);
  return absl::OkStatus();
}

}  // namespace kvd::server
