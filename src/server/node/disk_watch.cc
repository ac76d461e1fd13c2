#include "server/node/disk_watch.h"

#include <chrono>
#include <utility>

#include "base/backoff.h"
#include "base/copy_watch.h"
#include "base/file_system.h"
#include "base/io_error.h"
#include "base/log.h"
#include "server/node/integrity/repair.h"
#include "server/node/node.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

constexpr base::Backoff kVerifyPauses{std::chrono::milliseconds(500), std::chrono::seconds(5)};
constexpr char kReadableAgain[] = "the database could not be read for a while, and its files are intact";

}  // namespace

DiskWatch::DiskWatch(Node& node, MemberDisk& disk, bool start_was_unreadable, Events events)
    : node_(node), disk_(disk), events_(std::move(events)), start_was_unreadable_(start_was_unreadable) {}

bool DiskWatch::Check() {
  // In this order, because a displacement causes failures.
  const std::string why = failure();
  if (!CheckPlace()) return false;
  why.empty() ? CheckUnreadable() : events_.on_failed(why);
  return true;
}

void DiskWatch::Fail(const std::string& why) {
  const base::MutexLock lock(mutex_);
  if (failure_.empty()) failure_ = why;
}

std::string DiskWatch::failure() const {
  if (const base::MutexLock lock(mutex_); !failure_.empty()) return failure_;
  return node_.store().failure();
}

std::string DiskWatch::displacement() const {
  const base::MutexLock lock(mutex_);
  return displacement_;
}

bool DiskWatch::awaits_reads() const {
  return start_was_unreadable_ || !node_.store().unreadable().files.empty();
}

bool DiskWatch::CheckPlace() {
  const absl::Status place = disk_.file_system().CheckHeld();
  const std::string before = displacement();
  if (base::ErrnoOf(place) != 0 || place.message() == before) return before.empty();
  node_.replica().log_writer().Suspend(!place.ok());
  if (place.ok()) {
    KVD_LOG(kWarn, "the data directory is in its place again");
  } else {
    KVD_LOG(
        kError, "the data directory is not in its place; this member writes nothing", {"error", place},
        {"advice", "move it back; a restart uses what is at that path then, and may found an empty cluster"});
  }
  if (events_.on_displacement) events_.on_displacement(std::string(place.message()));
  const base::MutexLock lock(mutex_);
  displacement_ = std::string(place.message());
  return place.ok();
}

void DiskWatch::CheckUnreadable() {
  if (!node_.replica().applier().halted()) start_was_unreadable_ = false;
  if (!awaits_reads()) {
    pause_ = {};
    return;
  }
  const base::Nanos now = node_.background().clock().Monotonic();
  if (verifying_ || node_.repair().running()) next_look_ = now + pause_;
  if (verifying_ || now < next_look_) return;
  pause_ = kVerifyPauses.After(pause_);
  next_look_ = now + pause_;
  const storage::Damage::Unreadable unreadable = node_.store().unreadable();
  // A reader that has just failed may still report damage, or halt the applier.
  if (std::exchange(seen_, unreadable) != unreadable) return;
  verifying_ = true;
  node_.bulk().Post([this, unreadable] {
    unreadable.files.empty() ? TryToOpenDatabase() : Verify(unreadable);
    verifying_ = false;
  });
}

void DiskWatch::Verify(const storage::Damage::Unreadable& unreadable) {
  storage::Store& store = node_.store();
  const storage::DamageProbe probe;
  for (const std::string& path : unreadable.files) {
    const base::CopyWatch::Own own(disk_.copies(), path);
    if (!store.VerifyFile(path, [this](size_t) { return !node_.replica().stopped(); }).ok()) return;
  }
  if (!store.ForgetUnreadable(unreadable)) return;
  KVD_LOG(kWarn, kReadableAgain);
  // A halted applier has left a half-applied entry in memory.
  if (node_.replica().applier().halted()) return Fail(kReadableAgain);
  node_.apply().Post([this] { node_.limits().Load(); });  // a limit that could not be read has no effect
}

void DiskWatch::TryToOpenDatabase() {
  Databases& databases = disk_.databases();
  const absl::Status opened = databases.OpenOnTrial(databases.active()).status();
  if (!base::CanPass(opened)) start_was_unreadable_ = false;
  if (opened.ok() && node_.replica().applier().halted()) Fail(kReadableAgain);
}

}  // namespace kvd::server
