// snapshot save, status.
#include <algorithm>
#include <filesystem>
#include <memory>

#include "absl/strings/ascii.h"
#include "absl/time/clock.h"
#include "base/file_system.h"
#include "base/strings.h"
#include "command.h"
#include "commands/backup_source.h"
#include "etcdserverpb/rpc.pb.h"
#include "status/cluster_facts.h"
#include "storage/image/image_reader.h"

namespace kvd::ctl {
namespace {

using base::FileSystem;
namespace image = storage::image;

// The backup is written to a temporary name and then renamed, so that a file with the final name is always
// complete.
class SaveCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags_ = &flags;
    flags.Bool("require-quorum", &require_quorum_,
               "fail if the member cannot confirm with a quorum that it has all committed writes");
  }
  bool shows_login_error() const override { return true; }

  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() != 1) return Fail(kExitBadArgs, "snapshot save expects one argument");
    const absl::StatusOr<std::string> endpoint = ChooseEndpoint(session);
    if (!endpoint.ok()) return Fail(kExitInterrupted, std::string(endpoint.status().message()));
    std::string version;
    FileSystem& fs = base::PosixFileSystem();
    const std::string part = args[0] + ".part";
    // A second run would go on writing to the file after this one has renamed it. The lock has its own file, because on
    // SMB it would block the writes of this run too. Some file systems have no locks.
    const std::string lock_path = part + ".lock";
    const absl::StatusOr<std::unique_ptr<base::FileLock>> lock = fs.Lock(lock_path);
    if (absl::IsUnavailable(lock.status()))
      return Fail(kExitInterrupted, base::StrCat("another process is saving a backup to ", args[0]));
    absl::Status saved = Receive(session, *endpoint, fs, part, &version);
    if (saved.ok()) saved = fs.Rename(part, args[0]);
    if (!saved.ok()) fs.Remove(part).IgnoreError();
    fs.Remove(lock_path).IgnoreError();
    if (!saved.ok()) return Fail(kExitInterrupted, std::string(saved.message()));
    const std::string parent = std::filesystem::path(args[0]).parent_path().string();
    if (const absl::Status synced = fs.SyncDir(parent.empty() ? "." : parent); !synced.ok())
      session.err() << "Warning: the backup may not survive a power loss: " << synced.message() << "\n";
    session.out() << "Snapshot saved at " << args[0] << "\n";
    if (!version.empty()) session.out() << "Server version " << version << "\n";
    return Success();
  }

 private:
  // A backup has what the member has applied. Without a quorum that can be any old state, which is still worth
  // saving if the member is the last one.
  absl::StatusOr<std::string> ChooseEndpoint(Session& session) const {
    // --command-timeout may be hours, for a large backup.
    const absl::Duration limit =
        std::min(session.options().command_timeout, absl::Seconds(require_quorum_ ? 60 : 10));
    const absl::StatusOr<BackupSource> source =
        ChooseBackupSource(session.client(), session.options(), limit);
    if (!source.ok()) return source.status();
    const auto& [endpoint, quorum, is_corrupt] = *source;
    const kvdpb::ProblemsResponse all = AskProblems(session.client(), endpoint);
    if (is_corrupt || (!all.reports().empty() && all.reports(0).members_differ())) {
      const std::string alarm = base::StrCat(
          endpoint, is_corrupt ? " has the alarm CORRUPT" : " and another member have different data");
      if (require_quorum_) return absl::FailedPreconditionError(alarm + "; no backup was written");
      session.err() << "Warning: " << alarm << ". The backup may have wrong data.\n";
    }
    if (quorum.ok()) {
      if (session.client().endpoints().size() > 1)
        session.err() << "Saving the backup of " << endpoint << "\n";
      return endpoint;
    }
    const std::string problem =
        base::StrCat(endpoint, " cannot confirm with a quorum that its data are current (",
                     absl::StripTrailingAsciiWhitespace(quorum.message()), ")");
    if (require_quorum_) return absl::UnavailableError(problem + "; no backup was written");
    session.err() << "Warning: " << problem
                  << ". The backup may lack committed writes; --require-quorum makes this an error.\n";
    return endpoint;
  }

  absl::Status Receive(Session& session, const std::string& endpoint, FileSystem& fs, const std::string& path,
                       std::string* version) {
    // A backup has no deadline unless the user sets one.
    const absl::Duration timeout =
        flags_->Changed("command-timeout") ? session.options().command_timeout : absl::InfiniteDuration();
    absl::StatusOr<std::unique_ptr<base::File>> file = fs.Open(path, FileSystem::Mode::kCreate);
    if (!file.ok()) return file.status();
    if (absl::Status status = (*file)->Truncate(0); !status.ok()) return status;
    uint64_t offset = 0;
    absl::Status written;
    etcdserverpb::SnapshotResponse piece;
    const Status status =
        session.client().Stream(endpoint, etcdserverpb::SnapshotRequest(), &piece, timeout, [&] {
          if (!piece.version().empty()) *version = piece.version();
          written = (*file)->WriteAt(offset, piece.blob());
          offset += piece.blob().size();
          return written.ok();
        });
    if (!written.ok()) return written;
    if (!status.ok()) return absl::UnavailableError(ErrorText(status));
    if (absl::Status synced = (*file)->Sync(); !synced.ok()) return synced;
    const absl::StatusOr<image::Sha256Trailer> checksum = image::CheckSha256(**file);
    if (!checksum.ok()) return checksum.status();
    if (*checksum == image::Sha256Trailer::kMatches) return absl::OkStatus();
    return absl::DataLossError(base::StrCat("sha256 checksum not found [bytes: ", offset, "]"));
  }

  FlagSet* flags_ = nullptr;
  bool require_quorum_ = false;
};

class SnapshotStatusCommand final : public Command {
 public:
  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() != 1) return Fail(kExitBadArgs, "snapshot status requires exactly one argument");
    const absl::StatusOr<SnapshotFacts> facts = InspectBackup(base::PosixFileSystem(), args[0]);
    if (!facts.ok()) return Fail(kExitError, std::string(facts.status().message()));
    if (!facts->has_checksum) session.err() << kNoChecksumWarning;
    return session.printer().Snapshot(*facts);
  }
};

}  // namespace

std::vector<CommandEntry> SnapshotCommands() {
  return {
      {"snapshot save", "FILE", "write a backup of a healthy endpoint to a file",
       [] { return std::make_unique<SaveCommand>(); }},
      {"snapshot status", "FILE", "check a backup and show what it holds",
       [] { return std::make_unique<SnapshotStatusCommand>(); }},
  };
}

}  // namespace kvd::ctl
