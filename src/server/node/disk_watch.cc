#include "server/node/disk_watch.h"

#include <algorithm>
#include <chrono>
#include <memory>
#include <optional>
#include <utility>

#include "base/backoff.h"
#include "base/copy_watch.h"
#include "base/file_system.h"
#include "base/io_error.h"
#include "base/log.h"
#include "base/uncached_file.h"
#include "server/disk/data_version.h"
#include "server/disk/member_disk.h"
#include "server/membership/member_files.h"
#include "server/node/cluster/epoch_keeper.h"
#include "server/node/repair/repair.h"
#include "storage/store.h"
#include "wal/synced_mark.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

constexpr base::Backoff kVerifyPauses{std::chrono::milliseconds(500), std::chrono::seconds(5)};
constexpr base::Nanos kBetweenReadsOfLog = std::chrono::seconds(5);
constexpr char kReadableAgain[] = "the database could not be read for a while, and its files are intact";

// The page cache can outlive its device.
bool DeviceFailsToRead(base::FileSystem& fs, const std::string& path) {
  const absl::StatusOr<base::ResolvedPath> held = fs.Resolve(path, base::FileSystem::Access::kRead);
  if (!held.ok()) return false;
  const auto at_once = [](size_t) { return true; };
  const absl::StatusOr<std::unique_ptr<base::File>> file = base::OpenUncached(held->name, at_once);
  std::string byte;
  return base::FaultOf(file.ok() ? (*file)->ReadAt(0, 1, &byte) : file.status()) == base::IoFault::kDevice;
}

bool LogReaches(base::FileSystem& fs, const std::string& wal_dir, base::Index index) {
  const auto markers = wal::Wal::ReadSnapshotMarkers(fs, wal_dir);
  if (!markers.ok() || markers->empty()) return false;
  const absl::StatusOr<wal::Contents> log =
      wal::Wal::Read(fs, wal_dir, markers->back(), {.bytes = 0, .applied = index});
  if (!log.ok()) return false;
  const base::Index last = log->entries.empty() ? log->left_out.index : log->entries.back().index;
  return std::max(last, markers->back().index) >= index;
}

}  // namespace

DiskWatch::DiskWatch(const NodeCore& core, const Parts& parts, MemberDisk& disk, bool start_was_unreadable,
                     Events events)
    : core_(core),
      parts_(parts),
      disk_(disk),
      events_(std::move(events)),
      start_was_unreadable_(start_was_unreadable) {}

bool DiskWatch::Check() {
  const base::Index applied = core_.replica.applier().applied_index();
  if (core_.replica.log_writer().waiting_for() == base::Nanos(0)) synced_ = applied;
  // In this order, because a displacement causes failures.
  const std::string why = failure();
  if (!CheckPlace()) {
    if (IsAttachedAgain())
      events_.on_failed("the volume of the data directory has failed, and is mounted again");
    return false;
  }
  why.empty() ? CheckUnreadable() : events_.on_failed(why);
  return true;
}

void DiskWatch::Fail(const std::string& why) {
  const base::MutexLock lock(mutex_);
  if (failure_.empty()) failure_ = why;
}

std::string DiskWatch::failure() const {
  if (const base::MutexLock lock(mutex_); !failure_.empty()) return failure_;
  return core_.store.failure();
}

std::string DiskWatch::displacement() const {
  const base::MutexLock lock(mutex_);
  return displacement_;
}

bool DiskWatch::awaits_reads() const {
  return start_was_unreadable_ || !core_.store.unreadable().files.empty();
}

bool DiskWatch::CheckPlace() {
  const absl::Status place = disk_.file_system().CheckHeld();
  const std::string before = displacement();
  if (base::ErrnoOf(place) != 0 || place.message() == before) return before.empty();
  core_.replica.log_writer().Suspend(!place.ok());
  if (place.ok()) {
    KVD_LOG(kWarn, "the data directory is in its place again");
  } else {
    KVD_LOG(
        kError, "the data directory is not in its place; this member writes nothing", {"error", place},
        {"advice",
         "move it back, or mount its volume again; a restart uses what is at that path then, and may found "
         "an empty cluster"});
  }
  if (events_.on_displacement) events_.on_displacement(std::string(place.message()));
  const base::MutexLock lock(mutex_);
  displacement_ = std::string(place.message());
  return place.ok();
}

bool DiskWatch::IsAttachedAgain() {
  base::FileSystem& held = disk_.file_system();
  base::Clock& clock = core_.executors.background.clock();
  if (!held.is_real() || clock.Monotonic() < next_read_of_log_) return false;
  // What a new start would find.
  base::FileSystem& fs = base::PosixFileSystem();
  const DiskOptions& options = disk_.options();
  const std::string active = base::JoinPath(options.backend_dir, file_name::kActive);
  const std::optional<DataVersion> found = ReadDataVersion(fs, options.member_dir).value_or(std::nullopt);
  if (!found || found->is_restored || found->member_id != core_.member_id ||
      found->cluster_id != core_.cluster_id || found->epoch.value_or(EpochState()).id != parts_.epoch.id() ||
      !wal::Wal::Exists(fs, options.wal_dir).value_or(false) || !fs.Exists(active).value_or(false))
    return false;
  // While the held files can be read, those at the path are a copy of them.
  if (!DeviceFailsToRead(held, active) &&
      !DeviceFailsToRead(held, base::JoinPath(options.wal_dir, wal::kSyncedMarkName)))
    return false;
  if (LogReaches(fs, options.wal_dir, synced_)) return true;
  if (next_read_of_log_ == base::Nanos(0)) {
    KVD_LOG(kError, "the log at the path of the data directory lacks entries that this member has written",
            {"advice", "mount the right volume; a restart uses this one"});
  }
  next_read_of_log_ = clock.Monotonic() + kBetweenReadsOfLog;
  return false;
}

void DiskWatch::CheckUnreadable() {
  if (!core_.replica.applier().halted()) start_was_unreadable_ = false;
  if (!awaits_reads()) {
    pause_ = {};
    return;
  }
  const base::Nanos now = core_.executors.background.clock().Monotonic();
  if (verifying_ || parts_.repair.running()) next_look_ = now + pause_;
  if (verifying_ || now < next_look_) return;
  pause_ = kVerifyPauses.After(pause_);
  next_look_ = now + pause_;
  const storage::Damage::Unreadable unreadable = core_.store.unreadable();
  // A reader that has just failed may still report damage, or halt the applier.
  if (std::exchange(seen_, unreadable) != unreadable) return;
  verifying_ = true;
  core_.executors.bulk.Post([this, unreadable] {
    unreadable.files.empty() ? TryToOpenDatabase() : Verify(unreadable);
    verifying_ = false;
  });
}

void DiskWatch::Verify(const storage::Damage::Unreadable& unreadable) {
  storage::Store& store = core_.store;
  const storage::DamageProbe probe;
  for (const std::string& path : unreadable.files) {
    const base::CopyWatch::Own own(disk_.copies(), path);
    if (!store.VerifyFile(path, [this](size_t) { return !core_.replica.stopped(); }).ok()) return;
  }
  if (!store.ForgetUnreadable(unreadable)) return;
  KVD_LOG(kWarn, kReadableAgain);
  // A halted applier has left a half-applied entry in memory.
  if (core_.replica.applier().halted()) return Fail(kReadableAgain);
  core_.executors.apply.Post(events_.on_readable);
}

void DiskWatch::TryToOpenDatabase() {
  Databases& databases = disk_.databases();
  const absl::Status opened = databases.OpenOnTrial(databases.active()).status();
  if (!base::CanPass(opened)) start_was_unreadable_ = false;
  if (opened.ok() && core_.replica.applier().halted()) Fail(kReadableAgain);
}

}  // namespace kvd::server
