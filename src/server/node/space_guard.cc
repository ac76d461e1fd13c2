#include "server/node/space_guard.h"

#include <algorithm>
#include <string>
#include <utility>

#include "base/log.h"
#include "server/disk/member_disk.h"
#include "storage/engine/disk_budget.h"
#include "storage/store.h"
#include "storage/store_stats.h"

namespace kvd::server {
namespace {

// The alarm ends once the database is smaller than the quota by this part of it. Otherwise the next write
// would raise it again.
constexpr uint64_t kSparePart = 20;
// Stands for an unknown free space: more than any disk has, and far from an overflow.
constexpr uint64_t kUnknownBytes = uint64_t{1} << 62;
constexpr base::Nanos kAlarmInterval = std::chrono::seconds(1);
constexpr base::Nanos kReclaimInterval = std::chrono::seconds(5);
constexpr base::Nanos kGarbageInterval = std::chrono::seconds(10);
constexpr base::Nanos kRateInterval = std::chrono::milliseconds(500);

// The size at which the memtable is flushed, if it has grown by `growth` bytes in kRateInterval. Nothing: the engine
// flushes it when it is full.
std::optional<uint64_t> EarlyFlushBytes(uint64_t growth, const storage::EngineSizes& sizes) {
  constexpr uint64_t kLeastBytes = 8 << 20;
  constexpr uint64_t kMostBytes = 48 << 20;
  constexpr uint64_t kSlowGrowthBytes = 512 << 10;
  constexpr uint64_t kMostBytesWhileSlow = 16 << 20;
  const uint64_t large = sizes.separate_bytes - std::min(sizes.separate_bytes, sizes.garbage_bytes);
  const uint64_t tables = sizes.live_bytes - std::min(sizes.live_bytes, large);
  // After a fixed number of flushes, the engine rewrites most tables of a small database. That has to stay a small part
  // of all work. It does not rewrite large values, which count only to keep the number of their files small.
  const uint64_t bytes = std::max({kLeastBytes, 2 * growth, tables / 3, large / 32});
  if (growth < kSlowGrowthBytes) return std::min(bytes, kMostBytesWhileSlow);
  return bytes < kMostBytes ? std::optional(bytes) : std::nullopt;
}

// An upper bound of the disk space that writes have taken. A put is in the log, the history and the latest records.
uint64_t WrittenBytes(const storage::Store& store) {
  constexpr uint64_t kOverheadBytes = 256;
  const storage::StoreStats& stats = store.stats();
  return 3 * stats.put_bytes.value() + kOverheadBytes * (stats.puts.value() + store.applied().index);
}

}  // namespace

SpaceGuard::SpaceGuard(const Options& options, storage::Store& store, MemberDisk& disk, const Alarms& alarms,
                       ClusterAccess& cluster, base::Executor& background, base::Executor& bulk,
                       std::function<void()> on_flushed)
    : options_(options),
      store_(store),
      disk_(disk),
      alarms_(alarms),
      cluster_(cluster),
      bulk_(bulk),
      on_flushed_(std::move(on_flushed)),
      background_role_(background),
      disk_free_(kUnknownBytes) {}

bool SpaceGuard::WouldExceed(uint64_t cost) const {
  if (disk_nearly_full()) return true;
  return options_.quota_bytes > 0 && judged_size_ + cost > static_cast<uint64_t>(options_.quota_bytes);
}

bool SpaceGuard::IsSizeSettled() const {
  return cluster_.is_leader() || !store_.is_sweeping();
}

uint64_t SpaceGuard::max_db_size() const {
  if (options_.quota_bytes > 0) return static_cast<uint64_t>(options_.quota_bytes);
  return db_size() + disk_free_.load(std::memory_order_acquire);
}

std::optional<uint64_t> SpaceGuard::disk_free() const {
  const uint64_t free = disk_free_.load(std::memory_order_acquire);
  return free == kUnknownBytes ? std::nullopt : std::optional(free);
}

void SpaceGuard::RaiseAlarm() {
  if (options_.raises_alarm && !disk_nearly_full()) ProposeAlarm(true);
}

void SpaceGuard::ProposeAlarm(bool raise) {
  const int64_t now = Now().count();
  int64_t last = alarm_proposed_.load(std::memory_order_acquire);
  if (now - last < kAlarmInterval.count()) return;
  if (!alarm_proposed_.compare_exchange_strong(last, now)) return;
  std::string request;
  AppendUint64Field(request, 1, raise ? 1 : 2);  // ACTIVATE, DEACTIVATE
  AppendUint64Field(request, 2, options_.member_id);
  AppendUint64Field(request, 3, static_cast<uint64_t>(AlarmType::kNoSpace));
  cluster_.Propose(RequestField::kAlarm, request);
}

void SpaceGuard::Check() {
  background_role_.AssertHeld();
  const uint64_t size = store_.size_bytes();
  db_size_.store(size, std::memory_order_release);
  judged_size_.store(IsSizeSettled() ? size : 0, std::memory_order_release);
  const storage::EngineSizes sizes = store_.engine_sizes();
  CheckDisk(sizes);
  CheckQuota();
  FlushEarly(sizes);
  if (sizes.compaction_overdue) store_.HintOverdue(bulk_);
  if (Now() >= next_garbage_) {
    next_garbage_ = Now() + kGarbageInterval;
    store_.HintGarbage(bulk_);
  }
}

void SpaceGuard::RemoveUnusedFiles() {
  if (!disk_.received().HasUnused(raft::Index(store_.applied().index)) || removing_files_.exchange(true))
    return;
  bulk_.Post([this] {
    removing_files_.store(false);
    disk_.received().RemoveUnused(raft::Index(store_.applied().index));
  });
}

void SpaceGuard::CheckDisk(const storage::EngineSizes& sizes) {
  const absl::StatusOr<uint64_t> free = disk_.FreeBytes();
  if (!free.ok()) return;
  disk_free_.store(std::min(*free, kUnknownBytes), std::memory_order_release);
  const bool full = !disk_.databases().budget().AdmitsPuts({.free_bytes = *free,
                                                            .file_bytes = sizes.disk_bytes,
                                                            .unflushed_bytes = sizes.memory_bytes,
                                                            .written_bytes = WrittenBytes(store_)});
  const bool was_full = disk_nearly_full_.exchange(full, std::memory_order_acq_rel);
  if (full && !was_full) {
    KVD_LOG(kError, "the disk is nearly full: writes are refused; delete and compact, or add disk space",
            {"free-bytes", *free}, {"needed-bytes", disk_.ReserveBytes() + sizes.memory_bytes});
    // Flushes while there is room: deletes need memory later, and another program may use up the rest.
    if (CanFlush()) Flush();
  } else if (full) {
    Reclaim();
  } else if (was_full) {
    KVD_LOG(kInfo, "the disk has space again: writes are taken", {"free-bytes", *free});
  }
}

// A flush that runs out of space blocks the state machine until there is room again. Only the volume of the
// database counts here: a log that has filled its own volume can be cut after the flush.
bool SpaceGuard::CanFlush() const {
  return disk_.databases().budget().MissingForFlush(store_.unflushed_bytes()) == 0;
}

void SpaceGuard::CheckQuota() {
  if (options_.quota_bytes <= 0 || !cluster_.has_leader()) return;
  const auto quota = static_cast<uint64_t>(options_.quota_bytes);
  const std::vector<Alarms::Alarm> raised = alarms_.List(AlarmType::kNoSpace);
  const bool own = std::any_of(raised.begin(), raised.end(), [this](const Alarms::Alarm& alarm) {
    return alarm.member == options_.member_id;
  });
  if (own) revision_under_alarm_ = store_.current_revision();
  if (!own && options_.raises_alarm) {
    // As in etcd, a disarmed alarm returns only with the next write.
    if (judged_size_ <= quota || store_.current_revision() == revision_under_alarm_) return;
    cluster_.LinearizableRead([this, quota](Error error) {
      if (error == Error::kOk && IsSizeSettled() && store_.size_bytes() > quota) ProposeAlarm(true);
    });
  } else if (own && options_.clears_alarm && db_size() <= quota - quota / kSparePart) {
    KVD_LOG(kInfo, "the database is below its quota again", {"size", db_size()}, {"quota", quota});
    ProposeAlarm(false);
  }
}

void SpaceGuard::FlushEarly(const storage::EngineSizes& sizes) {
  if (Now() < next_rate_sample_) return;
  next_rate_sample_ = Now() + kRateInterval;
  const uint64_t unflushed = sizes.memory_bytes;
  const uint64_t before = std::exchange(sampled_unflushed_, unflushed);
  // Fewer bytes than before mean that the engine has flushed, so the rate is unknown.
  if (unflushed < before) return;
  const std::optional<uint64_t> due = EarlyFlushBytes(unflushed - before, sizes);
  if (!due || unflushed < *due || flushing_early_.exchange(true)) return;
  bulk_.Post([this] {
    if (CanFlush()) store_.TryFlush();
    flushing_early_.store(false);
  });
}

void SpaceGuard::Flush() {
  bulk_.Post([this] {
    if (store_.TryFlush()) on_flushed_();
  });
}

// Compacts the engine's files, which hold deleted and compacted data until then. Only after a new sweep of
// the store: before it the engine would find nothing to remove.
void SpaceGuard::Reclaim() {
  const uint64_t sweeps = store_.sweeps();
  if (store_.compact_revision() <= 0 || sweeps == reclaimed_sweeps_ || Now() < next_reclaim_) return;
  reclaimed_sweeps_ = sweeps;
  next_reclaim_ = Now() + kReclaimInterval;
  // The log is cut first, because the reclaim may need that space.
  if (CanFlush()) Flush();
  store_.HintCompaction(bulk_, [this](const absl::Status&) { on_flushed_(); });
}

}  // namespace kvd::server
