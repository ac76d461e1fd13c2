#include "server/node/space_guard.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "base/free_inodes.h"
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
// A table, a file of large values, and a new manifest with the file that names it.
constexpr uint64_t kInodesOfFlush = 4;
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

// An upper bound of the disk space that writes have taken. A put is in the log, the key history and the latest records.
uint64_t WrittenBytes(const storage::Store& store) {
  constexpr uint64_t kOverheadBytes = 256;
  const storage::StoreStats& stats = store.stats();
  return 3 * stats.put_bytes.value() + kOverheadBytes * (stats.puts.value() + store.applied().index);
}

std::string NoSpaceRequest(uint64_t member, bool raise) {
  std::string request;
  AppendUint64Field(request, 1, raise ? 1 : 2);  // ACTIVATE, DEACTIVATE
  AppendUint64Field(request, 2, member);
  AppendUint64Field(request, 3, static_cast<uint64_t>(AlarmType::kNoSpace));
  return request;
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

uint64_t SpaceGuard::disk_reserve() const {
  return disk_.ReserveBytes();
}

bool SpaceGuard::HistoryFillsSpace(uint64_t quota) const {
  const uint64_t size = store_.size_bytes();
  const uint64_t live = std::min(size, static_cast<uint64_t>(store_.LiveBytes(base::KeyInterval::All())));
  const uint64_t below_quota = quota - quota / kSparePart;
  if (quota > 0 && alarms_.IsRaised(AlarmType::kNoSpace) && size > below_quota && live <= below_quota)
    return true;
  if (!disk_nearly_full()) return false;
  // Puts return at a little more than the reserve. Not positive if the volume of the database does not lack bytes.
  const int64_t missing = static_cast<int64_t>(disk_reserve() / 5) - disk_.databases().budget().Surplus();
  // The files are compressed, so old revisions count with their share of them.
  const storage::EngineSizes sizes = store_.engine_sizes();
  const double share = static_cast<double>(size - live) / static_cast<double>(size);
  return missing > 0 &&
         share * static_cast<double>(sizes.disk_bytes + sizes.memory_bytes) >= static_cast<double>(missing);
}

void SpaceGuard::RaiseAlarm() {
  if (options_.raises_alarm && !disk_nearly_full()) ProposeAlarm();
}

bool SpaceGuard::MayPropose() {
  const int64_t now = Now().count();
  int64_t last = alarm_proposed_.load(std::memory_order_acquire);
  return now - last >= kAlarmInterval.count() && alarm_proposed_.compare_exchange_strong(last, now);
}

void SpaceGuard::ProposeAlarm() {
  if (MayPropose()) cluster_.Propose(RequestField::kAlarm, NoSpaceRequest(options_.member_id, true));
}

std::vector<uint64_t> SpaceGuard::OutdatedAlarms() const {
  const auto quota = static_cast<uint64_t>(std::max<int64_t>(options_.quota_bytes, 0));
  const auto is_inherited = [this](uint64_t member) {
    const base::MutexLock lock(mutex_);
    return !inherited_ || inherited_->contains(member);
  };
  const auto is_outdated = [&](uint64_t member) {
    if (member != options_.member_id)
      return !options_.is_member(member) && (is_inherited(member) || options_.is_removed(member));
    if (!options_.clears_alarm) return false;
    return quota > 0 ? store_.size_bytes() <= quota - quota / kSparePart : is_inherited(member);
  };
  std::vector<uint64_t> members;
  for (const Alarms::Alarm& alarm : alarms_.List(AlarmType::kNoSpace)) {
    if (is_outdated(alarm.member)) members.push_back(alarm.member);
  }
  return members;
}

void SpaceGuard::EndOutdatedAlarms(std::function<void()> done) {
  // A member that is behind would end an alarm that has been raised again, or whose member it does not know yet.
  cluster_.LinearizableRead([this, done = std::move(done)](Error error) {
    const std::vector<uint64_t> members = error == Error::kOk ? OutdatedAlarms() : std::vector<uint64_t>();
    if (members.empty()) return done();
    const auto open = std::make_shared<std::atomic<size_t>>(members.size());
    for (const uint64_t member : members) {
      KVD_LOG(kInfo,
              member != options_.member_id ? "the alarm NOSPACE is that of no member; ending it"
              : options_.quota_bytes > 0   ? "the database is below its quota again"
                                           : "the database has no quota any more; ending the alarm NOSPACE",
              {"member-id", base::HexId(member)}, {"size", db_size()}, {"quota", options_.quota_bytes});
      cluster_.Propose(RequestField::kAlarm, NoSpaceRequest(member, false), std::nullopt,
                       [open, done](ApplyOutcome&&) {
                         if (--*open == 0) done();
                       });
    }
  });
}

void SpaceGuard::OnCaughtUp(std::function<void()> done) {
  std::set<uint64_t> members;
  for (const Alarms::Alarm& alarm : alarms_.List(AlarmType::kNoSpace)) members.insert(alarm.member);
  {
    const base::MutexLock lock(mutex_);
    inherited_ = std::move(members);
  }
  HasOutdatedAlarm() ? EndOutdatedAlarms(std::move(done)) : done();
}

void SpaceGuard::Check() {
  background_role_.AssertHeld();
  const uint64_t size = store_.size_bytes();
  db_size_.store(size, std::memory_order_release);
  judged_size_.store(IsSizeSettled() ? size : 0, std::memory_order_release);
  const storage::EngineSizes sizes = store_.engine_sizes();
  database_waits_.store(sizes.waits_for_space, std::memory_order_release);
  CheckDisk(sizes);
  EstimateCapacity(sizes);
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
  CountInodes();
  const bool has_bytes = disk_.databases().budget().AdmitsPuts({.free_bytes = *free,
                                                                .file_bytes = sizes.disk_bytes,
                                                                .unflushed_bytes = sizes.memory_bytes,
                                                                .written_bytes = WrittenBytes(store_)});
  const bool full = !has_bytes || free_inodes() < kInodeReserve;
  const bool was_full = disk_nearly_full_.exchange(full, std::memory_order_acq_rel);
  if (full && !was_full) {
    if (has_bytes) {
      KVD_LOG(kError, "the disk has too few inodes: writes are refused; delete files of other programs",
              {"free-inodes", free_inodes()}, {"needed-inodes", kInodeReserve});
    } else {
      KVD_LOG(kError,
              "the disk is nearly full: writes are refused; add disk space, or delete keys and run `kvctl "
              "compaction REVISION`",
              {"free-bytes", *free}, {"needed-bytes", disk_.ReserveBytes() + sizes.memory_bytes});
    }
    // Flushes while there is room: deletes need memory later, and another program may use up the rest.
    if (CanFlush()) Flush();
  } else if (full) {
    Reclaim();
  } else if (was_full) {
    KVD_LOG(kInfo, "the disk has space again: writes are taken", {"free-bytes", *free});
  }
}

void SpaceGuard::EstimateCapacity(const storage::EngineSizes& sizes) {
  // The files are compressed, and have some records twice.
  const auto files = static_cast<double>(std::max<uint64_t>(sizes.disk_bytes + sizes.memory_bytes, 1));
  const auto room = static_cast<double>(disk_.databases().budget().RoomForPuts());
  const double on_disk = static_cast<double>(db_size()) * (1 + room / files);
  const uint64_t most =
      options_.quota_bytes > 0 ? static_cast<uint64_t>(options_.quota_bytes) : kUnknownBytes;
  capacity_.store(on_disk < static_cast<double>(most) ? static_cast<uint64_t>(on_disk) : most,
                  std::memory_order_release);
}

void SpaceGuard::CountInodes() {
  if (!disk_.file_system().is_real()) return;
  const uint64_t free = std::min(base::FreeInodes(disk_.options().member_dir).value_or(UINT64_MAX),
                                 base::FreeInodes(disk_.options().wal_dir).value_or(UINT64_MAX));
  // The start has created files. So a volume that has never shown a free inode does not count them.
  if (free > 0 || free_inodes() != UINT64_MAX) free_inodes_.store(free, std::memory_order_release);
}

// A flush that runs out of space blocks the state machine until there is room again. Only the volume of the
// database counts here: a log that has filled its own volume can be cut after the flush.
bool SpaceGuard::CanFlush() const {
  if (free_inodes() < kInodeReserve &&
      base::FreeInodes(disk_.options().member_dir).value_or(UINT64_MAX) < kInodesOfFlush)
    return false;
  return disk_.databases().budget().MissingForFlush(store_.unflushed_bytes()) == 0;
}

void SpaceGuard::CheckQuota() {
  if (!cluster_.has_leader()) return;
  const auto has_alarm = [raised = alarms_.List(AlarmType::kNoSpace)](uint64_t member) {
    return std::ranges::count(raised, member, &Alarms::Alarm::member) > 0;
  };
  if (const base::MutexLock lock(mutex_); inherited_) std::erase_if(*inherited_, std::not_fn(has_alarm));
  if (HasOutdatedAlarm() && MayPropose()) EndOutdatedAlarms([] {});
  if (has_alarm(options_.member_id)) {
    revision_under_alarm_ = store_.current_revision();
  } else if (options_.raises_alarm && options_.quota_bytes > 0) {
    const auto quota = static_cast<uint64_t>(options_.quota_bytes);
    // As in etcd, a disarmed alarm returns only with the next write.
    if (judged_size_ <= quota || store_.current_revision() == revision_under_alarm_) return;
    cluster_.LinearizableRead([this, quota](Error error) {
      if (error == Error::kOk && IsSizeSettled() && store_.size_bytes() > quota) ProposeAlarm();
    });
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
    if (CanFlush()) store_.StartFlush();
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
