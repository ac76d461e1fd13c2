#include "snapshot_restore.h"

#include <atomic>
#include <utility>

#include "base/executor.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/notification.h"
#include "base/strings.h"
#include "new_member.h"
#include "progress.h"
#include "repeated_revisions.h"
#include "server/archive/restored_revision.h"
#include "server/disk/restored_member.h"
#include "server/disk/staged_directory.h"
#include "storage/image/image_reader.h"

namespace kvd::utl {
namespace {

using server::RestoredIdentity;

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

class RestoreCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    member_.Define(flags);
    flags.Bool("skip-hash-check", &skip_hash_check_, "restore a file without a hash, or with a wrong one");
    flags.Uint64("initial-memory-map-size", &memory_map_size_,
                 "accepted for etcdutl's sake, without an effect");
  }

  Exit Run(const GlobalOptions&, Streams streams, const std::vector<std::string>& args) override {
    if (args.size() != 1) return Fail(ctl::kExitBadArgs, "snapshot restore requires exactly one argument");
    if (Exit wrong = member_.Resolve(); !wrong.ok()) return wrong;
    const absl::StatusOr<RestoredIdentity> identity = member_.Identity();
    if (!identity.ok()) return FailedWith(identity.status());
    const absl::Status restored = Restore(args[0], *identity, streams);
    return restored.ok() ? Success() : FailedWith(restored);
  }

 private:
  absl::Status Restore(const std::string& path, const RestoredIdentity& identity, Streams streams) {
    base::FileSystem& fs = base::PosixFileSystem();
    base::ThreadExecutor syncing("syncing"), sorting("sorting");  // the second uses the first
    server::StagedDirectory target(member_.data_dir(), member_.wal_dir(), fs);
    if (absl::Status free = target.CheckFree(); !free.ok()) return free;
    const absl::StatusOr<std::unique_ptr<base::File>> file = fs.Open(path, base::FileSystem::Mode::kRead);
    if (!file.ok()) return file.status();
    const absl::StatusOr<uint64_t> size = (*file)->Size();
    if (!size.ok()) return size.status();
    if (absl::Status database = storage::image::ImageReader::Open(**file).status(); !database.ok())
      return database;
    if (!skip_hash_check_ && !storage::image::HasSha256(*size)) {
      return absl::FailedPreconditionError(
          base::StrCat("snapshot missing hash but --skip-hash-check=false: ", path,
                       " is a copy of a member's database or was cut off; with --skip-hash-check it is "
                       "restored all the same"));
    }
    KVD_LOG(kInfo, "restoring snapshot", {"path", path}, {"data-dir", member_.data_dir()},
            {"wal-dir", member_.wal_dir()});

    if (absl::Status begun = target.Begin(); !begun.ok()) return begun;
    base::ThreadExecutor hashing("hashing");
    std::unique_ptr<ChecksumTask> checksum;
    if (!skip_hash_check_) checksum = std::make_unique<ChecksumTask>(path, hashing);
    absl::StatusOr<server::RestoredRevisions> revisions;
    {
      ctl::Progress progress(streams.terminal, "restoring", *size);
      const auto go_on = [&]() -> absl::Status {
        progress.Advance(server::kGoOnBytes);
        if (checksum != nullptr && !checksum->Failure().ok()) return checksum->Failure();
        return GoOnUnlessInterrupted();
      };
      const int64_t raise = member_.given_raise().value_or(server::archive::kRaiseStep);
      revisions = server::BuildRestoredMember(**file, identity, raise, target, fs, sorting, syncing, go_on);
    }
    // A wrong hash explains every error in the file.
    if (checksum != nullptr && (revisions.ok() || absl::IsDataLoss(revisions.status()))) {
      if (absl::Status intact = checksum->Wait(); !intact.ok()) return intact;
    }
    if (!revisions.ok()) return revisions.status();
    if (absl::Status fresh = CheckRepeatedRevisions(member_, identity, *revisions, std::nullopt); !fresh.ok())
      return fresh;
    if (absl::Status go_on = GoOnUnlessInterrupted(); !go_on.ok()) return go_on;
    if (absl::Status published = target.Publish(); !published.ok()) return published;
    LogMembers(identity);
    KVD_LOG(kInfo, "restored snapshot", {"path", path}, {"data-dir", member_.data_dir()},
            {"wal-dir", member_.wal_dir()}, {"member-id", base::HexId(identity.member_id)},
            {"revision-in-snapshot", revisions->in_backup}, {"revision", revisions->restored});
    return absl::OkStatus();
  }

  NewMemberFlags member_;
  bool skip_hash_check_ = false;
  uint64_t memory_map_size_ = 0;
};

}  // namespace

std::unique_ptr<Command> MakeRestoreCommand() {
  return std::make_unique<RestoreCommand>();
}

uint64_t SizeOfFile(const std::string& path) {
  const absl::StatusOr<std::unique_ptr<base::File>> file =
      base::PosixFileSystem().Open(path, base::FileSystem::Mode::kRead);
  return file.ok() ? (*file)->Size().value_or(0) : 0;
}

}  // namespace kvd::utl
