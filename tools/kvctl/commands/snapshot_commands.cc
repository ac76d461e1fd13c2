// snapshot save, status.
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <fstream>
#include <memory>

#include "absl/strings/ascii.h"
#include "absl/time/clock.h"
#include "backup_input.h"
#include "base/file_system.h"
#include "base/io_error.h"
#include "base/output_path.h"
#include "base/strings.h"
#include "base/user_file.h"
#include "client/backup_file.h"
#include "command.h"
#include "commands/backup_source.h"
#include "etcdserverpb/rpc.pb.h"
#include "status/cluster_facts.h"
#include "storage/image/sha256.h"

namespace kvd::ctl {
namespace {

using embed::BackupFile;
using storage::image::Sha256Sum;

// Also /dev/stdout, which may lead to a regular file.
bool NamesStdout(const std::string& path) {
  struct stat named {};
  struct stat own {};
  return path == "-" || (stat(path.c_str(), &named) == 0 && fstat(STDOUT_FILENO, &own) == 0 &&
                         named.st_dev == own.st_dev && named.st_ino == own.st_ino);
}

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
    const std::string& name = args[0];
    absl::Status saved;
    if (NamesStdout(name)) {
      if (isatty(STDOUT_FILENO) == 1)
        return Fail(kExitBadArgs, "stdout is a terminal. Send the backup to a pipe or a file");
      session.output().LeaveStdoutToData();
      saved = SaveToStream(session, session.raw_out(), "stdout");
    } else if (base::IsStream(name)) {
      // Before all else, so that the reader sees an end after each error.
      std::ofstream stream(name, std::ios::binary);
      saved = stream ? SaveToStream(session, stream, name) : base::IoError("open " + name, errno);
    } else {
      saved = SaveToFile(session, name);
    }
    if (!saved.ok()) return Fail(kExitInterrupted, std::string(saved.message()));
    session.out() << "Snapshot saved at " << name << "\n";
    if (!version_.empty()) session.out() << "Server version " << version_ << "\n";
    return Success();
  }

 private:
  absl::Status SaveToFile(Session& session, const std::string& name) {
    if (absl::Status chosen = ChooseEndpoint(session); !chosen.ok()) return chosen;
    const absl::StatusOr<std::string> path = base::FileToReplace(name);
    if (!path.ok()) return path.status();
    base::FileSystem& fs = base::PosixFileSystem();
    const std::string part = *path + ".part";
    // A second run would remove the file of this one. The lock has its own file, because on SMB it would block the
    // writes of this run too. Some file systems have no locks.
    const std::string lock_path = part + ".lock";
    const absl::StatusOr<std::unique_ptr<base::FileLock>> lock = fs.Lock(lock_path);
    if (absl::IsUnavailable(lock.status()))
      return absl::UnavailableError(base::StrCat("another process is saving a backup to ", name));
    fs.Remove(part).IgnoreError();  // of a run that was killed
    BackupFile file;
    absl::Status received = file.Create(*path, part);
    if (received.ok())
      received = Receive(session, [&file](std::string_view bytes) { return file.Append(bytes); });
    const absl::StatusOr<std::string> kept =
        received.ok() ? file.Publish(source_, [] { return absl::OkStatus(); }) : received;
    file.Discard();
    fs.Remove(lock_path).IgnoreError();
    if (!kept.ok()) return kept.status();
    if (!kept->empty())
      session.err() << "The former backup has a higher revision than the cluster. It is kept as " << *kept
                    << "\n";
    const absl::Status synced = file.SyncName();
    if (synced.ok()) return synced;
    const std::string risk = base::StrCat("the backup may not survive a power loss: ", synced.message());
    // A directory that the user may write but not read cannot be synced.
    if (!absl::IsPermissionDenied(synced)) return {synced.code(), risk + ". Save it again"};
    session.err() << "Warning: " << risk << "\n";
    return absl::OkStatus();
  }

  absl::Status SaveToStream(Session& session, std::ostream& stream, const std::string& name) {
    if (absl::Status chosen = ChooseEndpoint(session); !chosen.ok()) return chosen;
    Sha256Sum sum;
    std::string tail;  // the last bytes, which may be the checksum
    absl::Status received = Receive(session, [&](std::string_view bytes) {
      tail += bytes;
      const size_t data = tail.size() - std::min(tail.size(), Sha256Sum::kBytes);
      sum.Add(std::string_view(tail).substr(0, data));
      tail.erase(0, data);
      return stream << bytes << std::flush ? absl::OkStatus() : base::IoError("write " + name, errno);
    });
    if (!received.ok() || tail == sum.Finish()) return received;
    return absl::DataLossError("the backup does not match its sha256 checksum");
  }

  // A backup has what the member has applied. Without a quorum that can be any old state, which is still worth
  // saving if the member is the last one.
  absl::Status ChooseEndpoint(Session& session) {
    // --command-timeout may be hours, for a large backup.
    const absl::Duration limit =
        std::min(session.options().command_timeout, absl::Seconds(require_quorum_ ? 60 : 10));
    const absl::StatusOr<BackupSource> source =
        ChooseBackupSource(session.client(), session.options(), limit);
    if (!source.ok()) return source.status();
    const auto& [endpoint, quorum, is_corrupt] = *source;
    endpoint_ = endpoint;
    if (!quorum.ok()) source_ = BackupFile::Source::kMaybeBehind;
    const kvdpb::ProblemsResponse all = AskProblems(session.client(), endpoint);
    if (is_corrupt || (!all.reports().empty() && all.reports(0).members_differ())) {
      const std::string alarm = base::StrCat(
          endpoint, is_corrupt ? " has the alarm CORRUPT" : " and another member have different data");
      if (require_quorum_) return absl::FailedPreconditionError(alarm + "; no backup was written");
      session.err() << "Warning: " << alarm << ". The backup may have wrong data.\n";
      source_ = BackupFile::Source::kMaybeWrong;
    }
    if (quorum.ok()) {
      if (session.client().endpoints().size() > 1)
        session.err() << "Saving the backup of " << endpoint << "\n";
      return absl::OkStatus();
    }
    const std::string problem =
        base::StrCat(endpoint, " cannot confirm with a quorum that its data are current (",
                     absl::StripTrailingAsciiWhitespace(quorum.message()), ")");
    if (require_quorum_) return absl::UnavailableError(problem + "; no backup was written");
    session.err() << "Warning: " << problem
                  << ". The backup may lack committed writes; --require-quorum makes this an error.\n";
    return absl::OkStatus();
  }

  absl::Status Receive(Session& session, absl::FunctionRef<absl::Status(std::string_view)> write) {
    // A backup has no deadline unless the user sets one.
    const absl::Duration timeout =
        flags_->Changed("command-timeout") ? session.options().command_timeout : absl::InfiniteDuration();
    absl::Status written;
    etcdserverpb::SnapshotResponse piece;
    const Status status =
        session.client().Stream(endpoint_, etcdserverpb::SnapshotRequest(), &piece, timeout, [&] {
          if (!piece.version().empty()) version_ = piece.version();
          written = write(piece.blob());
          return written.ok();
        });
    if (!written.ok()) return written;
    return status.ok() ? absl::OkStatus() : absl::UnavailableError(ErrorText(status));
  }

  FlagSet* flags_ = nullptr;
  bool require_quorum_ = false;
  std::string endpoint_, version_;
  BackupFile::Source source_ = BackupFile::Source::kCurrent;
};

class SnapshotStatusCommand final : public Command {
 public:
  Exit Run(Session& session, const std::vector<std::string>& args) override {
    if (args.size() != 1) return Fail(kExitBadArgs, "snapshot status requires exactly one argument");
    BackupInput input;
    const absl::Status opened = input.Open(args[0]);
    const absl::StatusOr<SnapshotFacts> facts =
        opened.ok() ? InspectBackup(base::PosixFileSystem(), input.path()) : opened;
    if (!facts.ok()) return Fail(kExitError, std::string(input.Named(facts.status()).message()));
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
