// Keeps the database within its quota, and the member's disk from running full.
//
// Quota: above it this member raises the NOSPACE alarm, and every member refuses requests that need space.
// A follower does not judge its size while it sweeps or catches up: it applies the compactions of an absence faster
// than it frees their space.
//
// An alarm ends once its cause is gone: its member is noticeably below its quota, has no quota any more, or is no member
// any more. An alarm that a client raises for a member without a quota, or for an unknown ID, has no such cause. It lasts
// until it is disarmed, or a start finds it.
//
// Disk: when it is nearly full, this member alone refuses such requests. The rest of the disk is for deletes,
// compaction and the log. No alarm is raised, since other members may have room. storage::DiskBudget has the rule.
// A volume with few free inodes is nearly full too.
//
// It also removes what no longer needs its space: large values that were deleted, and databases of old
// snapshots.
//
// Memory: it flushes the store early. A large memtable pays only under heavy writes, or in a large database.
//
// Thread-safety: Check and RemoveUnusedFiles on the background executor; the rest on any thread. Sizes are in
// bytes, as of the last Check. Ownership: borrows everything; the executors must have stopped before it is
// destroyed.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "base/executor.h"
#include "base/mutex.h"
#include "base/thread_role.h"
#include "server/node/peers/cluster_access.h"
#include "server/replica/alarms.h"

namespace kvd::storage {
class Store;
struct EngineSizes;
}  // namespace kvd::storage

namespace kvd::server {

class MemberDisk;

class SpaceGuard {
 public:
  struct Options {
    uint64_t member_id = 0;
    int64_t quota_bytes = 0;  // <= 0: no quota
    // Clears the alarm of this member; otherwise an operator disarms it.
    bool clears_alarm = true;
    // The alarm stops the writes of the whole cluster. Without it, only this member refuses them.
    bool raises_alarm = true;
    // Whether this ID is that of a member, and whether it was. Called on any thread.
    std::function<bool(uint64_t)> is_member = [](uint64_t) { return true; };
    std::function<bool(uint64_t)> is_removed = [](uint64_t) { return false; };
  };

  // `on_flushed` is called on the bulk executor after the store has been flushed: the log can be cut.
  SpaceGuard(const Options& options, storage::Store& store, MemberDisk& disk, const Alarms& alarms,
             ClusterAccess& cluster, base::Executor& background, base::Executor& bulk,
             std::function<void()> on_flushed);

  // To be called several times a second.
  void Check();
  void RemoveUnusedFiles();
  // The member has caught up after its start. Ends the alarms that have lost their cause, so that the first writes
  // succeed. `done` runs at once, or on any thread; also after a failure.
  void OnCaughtUp(std::function<void()> done);
  bool HasOutdatedAlarm() const { return !OutdatedAlarms().empty(); }

  uint64_t db_size() const { return db_size_.load(std::memory_order_acquire); }
  // The quota, or without one the size for which the disk has room.
  uint64_t max_db_size() const;
  // The db_size at which this member will refuse puts, for its quota or its disk, if new data are like the present ones.
  uint64_t capacity() const { return capacity_.load(std::memory_order_acquire); }
  // The free bytes of the database's volume or that of the log, whichever has fewer. Nothing if the file system does not tell.
  std::optional<uint64_t> disk_free() const;
  bool disk_nearly_full() const { return disk_nearly_full_.load(std::memory_order_acquire); }
  // The database has reached its quota, or the disk is nearly full.
  bool has_no_space() const { return alarms_.IsRaised(AlarmType::kNoSpace) || disk_nearly_full(); }
  // Below this free space, disk_nearly_full() is true.
  uint64_t disk_reserve() const;
  // As disk_free and disk_reserve, for inodes. The reserve is for the files of some flushes and a compaction.
  uint64_t free_inodes() const { return free_inodes_.load(std::memory_order_acquire); }
  static constexpr uint64_t kInodeReserve = 64;
  // Whether writes are refused for lack of space, and the key history takes enough of it to end that. `quota` is the
  // lowest one of the cluster; 0: none. Asks the file system.
  bool HistoryFillsSpace(uint64_t quota) const;
  // Whether a write of the database has found no disk space.
  bool database_waits() const { return database_waits_.load(std::memory_order_acquire); }
  // Whether a flush fits now. Asks the file system.
  bool CanFlush() const;
  // Flushes the store on the bulk executor if that fits, so that the log can be cut.
  void FlushForLog() {
    if (CanFlush()) Flush();
  }
  // Whether a request that adds `cost` bytes must be refused.
  bool WouldExceed(uint64_t cost) const;
  // Proposes the NOSPACE alarm of this member if the quota is the reason; at most once a second.
  void RaiseAlarm();

 private:
  void CheckDisk(const storage::EngineSizes& sizes) ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void EstimateCapacity(const storage::EngineSizes& sizes);
  void CountInodes();
  bool IsSizeSettled() const;
  void CheckQuota() ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void FlushEarly(const storage::EngineSizes& sizes) ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void Flush();
  void Reclaim() ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  std::vector<uint64_t> OutdatedAlarms() const;  // the IDs of their members
  void EndOutdatedAlarms(std::function<void()> done);
  bool MayPropose();
  void ProposeAlarm();
  base::Nanos Now() const { return bulk_.clock().Monotonic(); }

  const Options options_;
  storage::Store& store_;
  MemberDisk& disk_;
  const Alarms& alarms_;
  ClusterAccess& cluster_;
  base::Executor& bulk_;
  const std::function<void()> on_flushed_;

  base::ThreadRole background_role_;
  // Store::sweeps() at the last Reclaim.
  std::optional<uint64_t> reclaimed_sweeps_ ABSL_GUARDED_BY(background_role_);
  int64_t revision_under_alarm_ ABSL_GUARDED_BY(background_role_) = 0;  // the last one with its own alarm
  base::Nanos next_reclaim_ ABSL_GUARDED_BY(background_role_){0};
  base::Nanos next_garbage_ ABSL_GUARDED_BY(background_role_){0};
  base::Nanos next_rate_sample_ ABSL_GUARDED_BY(background_role_){0};
  uint64_t sampled_unflushed_ ABSL_GUARDED_BY(background_role_) = 0;

  std::atomic<bool> removing_files_{false};  // on the bulk executor, or about to
  std::atomic<bool> flushing_early_{false};  // on the bulk executor, or about to
  std::atomic<uint64_t> db_size_{0};
  std::atomic<uint64_t> judged_size_{0};  // db_size_, or 0 unless IsSizeSettled
  std::atomic<uint64_t> capacity_{UINT64_MAX};
  std::atomic<bool> disk_nearly_full_{false};
  std::atomic<bool> database_waits_{false};
  std::atomic<uint64_t> disk_free_;
  std::atomic<uint64_t> free_inodes_{UINT64_MAX};  // UINT64_MAX: unknown
  std::atomic<int64_t> alarm_proposed_{0};         // monotonic nanoseconds

  mutable base::Mutex mutex_;
  // The members whose alarms the start has found, and that still have them. Nothing until it has caught up: all.
  std::optional<std::set<uint64_t>> inherited_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::server
