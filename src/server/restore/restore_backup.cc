#include "server/restore/restore_backup.h"

#include <atomic>
#include <memory>
#include <utility>

#include "base/executor.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/notification.h"
#include "base/strings.h"
#include "server/bootstrap/bootstrap.h"
#include "server/restore/repeated_revisions.h"
#include "server/restore/staged_directory.h"
#include "storage/image/image_reader.h"

namespace kvd::server {
namespace {

// Checks the SHA-256 of a backup on a thread of its own.
class ChecksumTask {
 public:
  ChecksumTask(const std::string& path, base::Executor& executor) {
    executor.Post([this, path] {
      absl::StatusOr<std::unique_ptr<base::File>> file =
          base::PosixFileSystem().Open(path, base::FileSystem::Mode::kRead);
      const auto go_on = [this] { return stopped_ ? absl::CancelledError() : absl::OkStatus(); };
      result_ = file.ok() ? storage::image::CheckSha256(**file, go_on).status() : file.status();
      done_.Notify();
    });
  }
  ~ChecksumTask() {
    stopped_ = true;
    done_.WaitForNotification();
  }
  ChecksumTask(const ChecksumTask&) = delete;
  ChecksumTask& operator=(const ChecksumTask&) = delete;
  // The error if the check has failed so far.
  absl::Status Failure() const { return done_.HasBeenNotified() ? result_ : absl::OkStatus(); }
  absl::Status Wait() const {
    done_.WaitForNotification();
    return result_;
  }

 private:
  std::atomic<bool> stopped_{false};
  absl::Status result_;
  base::Notification done_;
};

}  // namespace

absl::StatusOr<RestoredIdentity> IdentityIn(const Config& config) {
  const auto cluster = ParseInitialCluster(config.initial_cluster);
  if (!cluster.ok()) return cluster.status();
  const absl::StatusOr<BootstrapEnvironment> environment = SystemBootstrapEnvironment(config);
  if (!environment.ok()) return environment.status();
  absl::StatusOr<BootstrapResult> result = StaticCluster(config, *environment);
  if (!result.ok()) return result.status();
  return RestoredIdentity{result->local_id, result->cluster_id, std::move(result->members)};
}

absl::StatusOr<RestoredRevisions> RestoreBackup(const BackupRestore& restore,
                                                const RestoredIdentity& identity, GoOn go_on) {
  const std::string& path = restore.path;
  base::FileSystem& fs = base::PosixFileSystem();
  base::ThreadExecutor syncing("syncing"), sorting("sorting");  // the second uses the first
  StagedDirectory target(restore.data_dir, restore.wal_dir, fs, restore.in_place);
  if (absl::Status free = target.CheckFree(); !free.ok()) return free;
  const absl::StatusOr<std::unique_ptr<base::File>> file = fs.Open(path, base::FileSystem::Mode::kRead);
  if (!file.ok()) return file.status();
  const absl::StatusOr<uint64_t> size = (*file)->Size();
  if (!size.ok()) return size.status();
  if (absl::Status database = storage::image::ImageReader::Open(**file).status(); !database.ok())
    return database;
  if (!restore.skip_hash_check && !storage::image::HasSha256(*size)) {
    return absl::FailedPreconditionError(
        base::StrCat("snapshot missing hash but --skip-hash-check=false: ", path,
                     " is a copy of a member's database or was cut off; with --skip-hash-check it is "
                     "restored all the same"));
  }
  KVD_LOG(kInfo, "restoring snapshot", {"path", path}, {"data-dir", restore.data_dir},
          {"wal-dir", restore.wal_dir});

  if (absl::Status begun = target.Begin(); !begun.ok()) return begun;
  base::ThreadExecutor hashing("hashing");
  std::unique_ptr<ChecksumTask> checksum;
  if (!restore.skip_hash_check) checksum = std::make_unique<ChecksumTask>(path, hashing);
  const auto unless_damaged = [&]() -> absl::Status {
    if (checksum != nullptr && !checksum->Failure().ok()) return checksum->Failure();
    return go_on();
  };
  const Raise raise = RaiseFor(target, restore.given_raise, std::nullopt);
  absl::StatusOr<RestoredRevisions> revisions =
      BuildRestoredMember(**file, identity, raise, target, fs, sorting, syncing, unless_damaged);
  // A wrong hash explains every error in the file.
  if (checksum != nullptr && (revisions.ok() || absl::IsDataLoss(revisions.status()))) {
    if (absl::Status intact = checksum->Wait(); !intact.ok()) return intact;
  }
  if (!revisions.ok()) return revisions.status();
  if (absl::Status fresh =
          CheckRepeatedRevisions(target, restore.given_raise, identity, *revisions, std::nullopt);
      !fresh.ok())
    return fresh;
  if (absl::Status wanted = go_on(); !wanted.ok()) return wanted;
  if (absl::Status published = target.Publish(); !published.ok()) return published;
  return revisions;
}

}  // namespace kvd::server
