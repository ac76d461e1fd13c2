#include "snapshot_restore.h"

#include <utility>

#include "base/file_system.h"
#include "base/log.h"
#include "new_member.h"
#include "progress.h"
#include "server/restore/restore_backup.h"
#include "server/restore/restored_member.h"

namespace kvd::utl {
namespace {

using server::RestoredIdentity;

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
    const absl::StatusOr<bool> due = member_.AwaitTurn();
    if (!due.ok()) return FailedWith(due.status());
    if (!*due) return Success();
    const absl::StatusOr<RestoredIdentity> identity = member_.Identity();
    if (!identity.ok()) return FailedWith(identity.status());
    const absl::Status restored = Restore(args[0], *identity, streams);
    return restored.ok() ? Success() : FailedWith(restored);
  }

 private:
  absl::Status Restore(const std::string& path, const RestoredIdentity& identity, Streams streams) {
    absl::StatusOr<server::RestoredRevisions> revisions;
    {
      ctl::Progress progress(streams.terminal, "restoring", SizeOfFile(path));
      revisions = server::RestoreBackup({path, member_.data_dir(), member_.wal_dir(), member_.given_raise(),
                                         skip_hash_check_, member_.in_place()},
                                        identity, [&] {
                                          progress.Advance(server::kGoOnBytes);
                                          return GoOnUnlessInterrupted();
                                        });
    }
    if (!revisions.ok()) return revisions.status();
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
