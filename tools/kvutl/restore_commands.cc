// recover, restore and snapshot restore: a member with the state of a backup file, or of any point in time of an archive.
#include <memory>
#include <optional>

#include "archive_flags.h"
#include "archive_verify.h"
#include "backup_input.h"
#include "base/file_system.h"
#include "command.h"
#include "new_member.h"
#include "progress.h"
#include "server/config/kubeadm.h"
#include "server/recovery/ancestry.h"
#include "server/recovery/replay/point_in_time.h"
#include "server/recovery/restore/restore.h"

namespace kvd::utl {
namespace {

using Restored = absl::StatusOr<server::RestoredRevisions>;

class RestoreCommand final : public Command {
 public:
  enum class Kind { kFile, kArchive, kRecovery };  // a recovery takes either source

  explicit RestoreCommand(Kind kind) : kind_(kind) {}

  void DefineFlags(FlagSet& flags) override {
    flags_ = &flags;
    if (kind_ != Kind::kFile) {
      archive_.Define(flags);
      flags.String("to-time", &to_time_,
                   "the point in time, such as 2026-12-17T04:00Z; the newest one if there is none");
      flags.Int64("to-revision", &to_revision_,
                  "restore the state after this revision, instead of --to-time");
      flags.String("timeline", &timeline_, "the timeline of the archive, as `kvctl backup list` names it");
    }
    member_.Define(flags, /*recovers=*/kind_ == Kind::kRecovery);
    flags.Bool("skip-hash-check", &skip_hash_check_, "restore data without a hash, or with a wrong one");
    flags.Bool("turn-auth-off", &turns_auth_off_,
               "replace data that have authentication on by a state that has it off");
    if (kind_ == Kind::kFile)
      flags.Uint64("initial-memory-map-size", &memory_map_size_,
                   "accepted for etcdutl's sake, without an effect");
  }

  Exit Run(const GlobalOptions&, Streams streams, const std::vector<std::string>& args) override {
    if (Exit wrong = CheckArguments(args); !wrong.ok()) return wrong;
    if (!args.empty()) {
      Exit wrong = streams.output->RefuseFlags({"backup-encryption-key-file"}, "on a backup file");
      if (!wrong.ok()) return wrong;
    }
    if (Exit wrong = member_.Resolve(); !wrong.ok()) return wrong;
    const auto given = [&](const char* flag, const auto& value) {
      return args.empty() && flags_->Changed(flag) ? std::optional(value) : std::nullopt;
    };
    const absl::StatusOr<server::archive::Wanted> wanted =
        server::WantedState(given("to-time", to_time_), given("to-revision", to_revision_), timeline_);
    if (!wanted.ok()) return FailedWith(wanted.status());
    const absl::StatusOr<bool> due = member_.AwaitTurn();
    if (!due.ok()) return FailedWith(due.status());
    if (!*due) {
      streams.output->SetOne(ctl::BoolNode("restored", false));
      return Success();
    }

    absl::StatusOr<server::RestoreRequest> request = member_.Request();
    if (!request.ok()) return FailedWith(request.status());
    request->skip_hash_check = skip_hash_check_;
    request->may_turn_auth_off = turns_auth_off_;
    std::optional<ctl::Progress> progress;
    request->on_progress = [&](uint64_t total_bytes) {
      if (total_bytes == 0) return progress.reset();
      if (!progress) progress.emplace(streams.terminal, "restoring", total_bytes);
      progress->Advance(server::kGoOnBytes);
    };
    const Restored restored = args.empty() ? FromArchive(*wanted, *request) : FromFile(args[0], *request);
    if (!restored.ok()) return FailedWith(restored.status());
    streams.output->Set({ctl::BoolNode("restored", true), Node::Text("dataDir", request->member.data_dir),
                         Node::Number("sourceRevision", restored->in_backup),
                         Node::Number("revision", restored->restored)});
    if (kind_ == Kind::kRecovery) {
      streams.out << request->member.name
                  << " is now the only voter. Start it. The other machines need no recovery. "
                  << kHowOthersJoin;
      if (server::IsUnderKubeadm()) streams.out << server::kKubeadmAdvice << ".\n";
    }
    return Success();
  }

 private:
  Exit CheckArguments(const std::vector<std::string>& args) const {
    if (kind_ == Kind::kFile && args.size() != 1)
      return Fail(ctl::kExitBadArgs, "snapshot restore requires exactly one argument");
    if (kind_ == Kind::kArchive && !args.empty()) return Fail(ctl::kExitBadArgs, "restore takes flags only");
    if (kind_ != Kind::kRecovery || args.empty()) return Success();
    if (args.size() > 1 || args[0].find("://") != std::string::npos)
      return Fail(ctl::kExitBadArgs, "recover takes one backup file; --from names an archive");
    for (const std::string flag : {"from", "to-time", "to-revision", "timeline"}) {
      if (flags_->Changed(flag))
        return Fail(ctl::kExitBadArgs, "--" + flag + " is for an archive, and excludes a backup file");
    }
    return Success();
  }

  Restored FromFile(const std::string& name, server::RestoreRequest& request) const {
    ctl::BackupInput input;
    if (absl::Status opened = input.Open(name, request.member.data_dir, GoOnUnlessInterrupted); !opened.ok())
      return opened;
    Restored restored = FromRegularFile(input.path(), request);
    return restored.ok() || input.path() == name ? restored : input.Named(restored.status());
  }

  Restored FromRegularFile(const std::string& path, server::RestoreRequest& request) const {
    const auto members = [&path]() -> absl::StatusOr<std::vector<server::Member>> {
      const auto file = base::PosixFileSystem().Open(path, base::FileSystem::Mode::kRead);
      const absl::StatusOr<server::BackupFacts> facts =
          file.ok() ? server::ReadBackupFacts(**file) : file.status();
      if (!facts.ok()) return facts.status();
      return facts->members;
    };
    const absl::Status chosen = member_.ChooseVoters({.members = members}, request);
    return chosen.ok() ? server::RestoreBackup(path, request) : chosen;
  }

  Restored FromArchive(const server::archive::Wanted& wanted, server::RestoreRequest& request) const {
    const absl::StatusOr<std::unique_ptr<server::archive::Target>> from = archive_.Open();
    if (!from.ok()) return from.status();
    RestoreSource source{.is_own_archive = server::WritesArchive(request.member, archive_.url())};
    if (source.is_own_archive)
      source.members = [&] { return server::NewestMembers(**from, timeline_, request); };
    const absl::Status chosen = member_.ChooseVoters(source, request);
    return chosen.ok() ? server::RestoreArchive(**from, wanted, request) : chosen;
  }

  const Kind kind_;
  const FlagSet* flags_ = nullptr;
  ctl::ArchiveFlags archive_;
  std::string to_time_, timeline_;
  int64_t to_revision_ = 0;
  bool skip_hash_check_ = false;
  bool turns_auth_off_ = false;
  uint64_t memory_map_size_ = 0;
  NewMemberFlags member_;
};

}  // namespace

std::unique_ptr<Command> MakeRestoreCommand() {
  return std::make_unique<RestoreCommand>(RestoreCommand::Kind::kFile);
}

std::vector<CommandEntry> ArchiveCommands() {
  return {
      {"recover", "[FILE]", "restore the archive or a backup file on one member, which the others then join",
       [] { return std::make_unique<RestoreCommand>(RestoreCommand::Kind::kRecovery); }},
      {"take-back", "", "reverse a recovery: go on with the data of a member that the recovery has shut down",
       MakeTakeBackCommand},
      {"restore", "--from URL --data-dir DIR", "make the data directory of a new member from an archive",
       [] { return std::make_unique<RestoreCommand>(RestoreCommand::Kind::kArchive); }},
      {"backup verify", "--from URL",
       "replay an archive, and compare it with the hashes that the cluster recorded", MakeVerifyCommand}};
}

}  // namespace kvd::utl
