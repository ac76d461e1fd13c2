// `kvutl salvage`: a backup of all that can be read from a damaged data directory.
#include <filesystem>

#include "absl/cleanup/cleanup.h"
#include "base/executor.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/output_path.h"
#include "base/shell_word.h"
#include "base/strings.h"
#include "command.h"
#include "offline_member.h"
#include "salvage_replay.h"
#include "server/disk/log_membership.h"
#include "server/disk/log_records.h"
#include "server/disk/log_start.h"
#include "server/disk/snapshot_file.h"
#include "server/membership/member_files.h"
#include "server/membership/peers_file.h"
#include "server/membership/renamed_data/renames.h"
#include "server/recovery/restore/file_owner.h"
#include "server/recovery/restore/restore.h"
#include "storage/engine/rocks_engine.h"
#include "storage/salvage.h"
#include "wal/entry_index.h"

namespace kvd::utl {
namespace {

class SalvageCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.String("wal-dir", &wal_dir_, "directory of the log, if it is not in DIR");
    flags.Bool("restore", &restore_,
               "for a cluster's only voter: also restore the backup in DIR, and keep the old data there");
  }

  Exit Run(const GlobalOptions&, Streams streams, const std::vector<std::string>& args) override {
    if (args.size() != 2)
      return Fail(ctl::kExitBadArgs, "salvage needs the data directory and the name of the backup");
    if (restore_ && !wal_dir_.empty())
      return Fail(ctl::kExitBadArgs,
                  "--restore does not work with --wal-dir; use `kvutl recover FILE` afterwards");
    disk_ = DiskOptionsFor(args[0], wal_dir_);
    output_ = streams.output;
    const absl::StatusOr<std::string> file = base::FileToReplace(args[1]);
    if (!file.ok()) return FailedWith(file.status());
    file_ = *file;
    recover_command_ =
        base::StrCat("`kvutl recover ", base::ShellWord(file_), " --data-dir=", base::ShellWord(args[0]),
                     wal_dir_.empty() ? "" : " --wal-dir=" + base::ShellWord(wal_dir_), "`");
    data_dir_ = args[0];
    kept_ = base::JoinPath(data_dir_, server::file_name::kBeforeSalvage);
    base::SetLogLevel(base::LogLevel::kFatal);
    const absl::Status done = Salvage(streams.out);
    base::SetLogLevel(base::LogLevel::kInfo);
    return done.ok() ? Success() : FailedWith(done);
  }

 private:
  absl::Status Salvage(std::ostream& out) {
    const std::string scratch = file_ + ".part";
    for (const std::string& path : {file_, scratch, restore_ ? kept_ : file_}) {
      if (fs_.Exists(path).value_or(false))
        return absl::AlreadyExistsError(path + " exists: move it away first");
    }
    if (const auto version = server::ReadDataVersion(fs_, disk_.member_dir);
        absl::IsFailedPrecondition(version.status()))
      return version.status();
    const auto lock = server::LockLog(fs_, disk_.wal_dir);
    if (absl::IsUnavailable(lock.status()))
      return absl::UnavailableError("a member runs on the data directory: stop it first");
    if (!wal_dir_.empty()) {
      if (absl::Status own = server::CheckStoppedWithOwnLog(disk_); !own.ok()) return own;
      // A restore keeps the IDs.
      const std::string name =
          std::filesystem::path(disk_.member_dir).lexically_normal().parent_path().filename();
      if (name.starts_with(server::file_name::kBeforeRestore) &&
          fs_.Exists(base::JoinPath(wal_dir_, name)).value_or(false))
        return absl::FailedPreconditionError("the log of these data is in " + base::JoinPath(wal_dir_, name));
    }
    const absl::Cleanup clean = [&] { fs_.RemoveAll(scratch).IgnoreError(); };
    if (absl::Status written = WriteBackup(scratch, out); !written.ok()) return written;
    for (const std::string& loss : losses_) out << "Lost: " << loss << "\n";
    out << (losses_.empty() ? "No current data are lost. " : "")
        << "The backup has no old revisions of keys.\n";
    if (may_have_lost_auth_) {
      return absl::DataLossError(base::StrCat(
          "authentication is off in the backup, but it may have been on before the damage. So ", data_dir_,
          " stays as it is. If other members serve, let this one join them again. Otherwise run ",
          recover_command_,
          ". If the store had users, keep the clients away until you have added them again and run `kvctl "
          "auth enable`"));
    }
    if (restore_) return Restore(out);
    out << "If other members serve, let this one join them again instead: they have all data.\n"
           "Otherwise stop all members, and run "
        << recover_command_ << " on this machine.\n";
    return absl::OkStatus();
  }

  absl::StatusOr<std::unique_ptr<storage::Engine>> CopyDatabase(const std::string& scratch) {
    const absl::StatusOr<std::string> number =
        base::ReadFile(fs_, base::JoinPath(disk_.backend_dir, server::file_name::kActive));
    if (!number.ok())
      return absl::NotFoundError(base::StrCat("there is no database of kvd: ", number.status().message()));
    storage::RocksOptions options;
    options.create_if_missing = false;
    options.on_trial = true;
    const auto from = storage::OpenRocksEngine(base::JoinPath(disk_.backend_dir, *number), options);
    if (!from.ok())
      return absl::DataLossError(
          base::StrCat("the database does not open, so only a backup can help: ", from.status().message()));
    if (absl::Status made = fs_.CreateDirs(scratch); !made.ok()) return made;
    // A full disk would make the engine wait for ever.
    const uint64_t needed = 2 * (*from)->Sizes().disk_bytes + server::ReserveBytesOf(disk_);
    if (fs_.FreeBytes(scratch).value_or(needed) < needed)
      return absl::ResourceExhaustedError(
          base::StrCat("the work needs ", needed >> 20, " MiB of disk space beside ", file_));
    options.create_if_missing = true;
    options.on_trial = false;
    auto to = storage::OpenRocksEngine(base::JoinPath(scratch, "database"), options);
    if (!to.ok()) return to;
    absl::StatusOr<storage::Salvaged> salvaged = storage::Salvage(**from, **to);
    if (!salvaged.ok())
      return absl::DataLossError(base::StrCat("the database cannot be copied, so only a backup can help: ",
                                              salvaged.status().message()));
    salvaged_ = *std::move(salvaged);
    return to;
  }

  // Also those that are not known to be committed, because they may have been acknowledged.
  std::vector<raft::Entry> EntriesAfter(raft::Index applied, absl::Status& damage) {
    if (salvaged_.lacks_position) return {};
    // Only this knows which markers are valid, and whether the log ends too early.
    const auto markers = wal::Wal::ReadSnapshotMarkers(fs_, disk_.wal_dir);
    const bool has_markers = markers.ok() && !markers->empty();
    wal::EntryIndex log(fs_, disk_.wal_dir);
    damage = log.Load(applied + 1,
                      has_markers ? std::max(applied, markers->back().index) : raft::Index(UINT64_MAX));
    const std::vector<wal::Entry> entries = log.ReadAll(applied + 1, log.last_index());
    const raft::Index last = applied + entries.size();
    damage.Update(markers.status());
    if (last < log.last_index() || (damage.ok() && log.last_index() < applied) ||
        (has_markers && markers->back().index > last))
      damage = absl::DataLossError("the log does not continue the database");
    return server::FromWal(entries);
  }

  absl::Status WriteBackup(const std::string& scratch, std::ostream& out) {
    base::ThreadExecutor apply("apply");
    base::ThreadExecutor background("background");
    auto engine = CopyDatabase(scratch);
    if (!engine.ok()) return engine.status();
    auto store = storage::Store::Open(*std::move(engine), background);
    if (!store.ok()) return store.status();
    server::OfflineMachine machine(*std::move(store), {apply, background}, disk_.settings.max_learners);
    if (absl::Status loaded = machine.Load(); !loaded.ok()) return loaded;
    const storage::Store& state = machine.store();
    absl::Status of_log;
    const Replayed replayed =
        ReplayAfterSalvage(machine, salvaged_, EntriesAfter(raft::Index(state.applied().index), of_log));
    losses_ = replayed.losses;
    if (!of_log.ok())
      losses_.push_back(base::StrCat("any writes after log index ", state.applied().index, ", from revision ",
                                     replayed.revision + 1, " on: ", of_log.message()));
    // Authentication cannot be on without the user root.
    std::string root;
    may_have_lost_auth_ =
        !server::HasAuthOn(state) &&
        (salvaged_.lacks_auth_switch || salvaged_.lacks_position || !of_log.ok()) &&
        (salvaged_.lacks_users || state.GetTable(storage::Table::kAuthUsers, "root", &root));
    if (!state.damage().empty()) return absl::DataLossError(state.damage());
    if (state.applied().index == 0)
      return absl::DataLossError("neither the database nor the log has any data");
    members_ =
        salvaged_.lacks_members ? server::ReadPeers(fs_, disk_.member_dir) : server::MembersIn(state).members;
    const std::string part = base::JoinPath(scratch, "backup");
    absl::Status status = server::WriteSnapshotFile(*state.OpenImage(), fs_, part,
                                                    server::Checksum::kAppended, GoOnUnlessInterrupted)
                              .status();
    const auto file = fs_.Open(part, base::FileSystem::Mode::kReadWrite);
    status.Update(file.ok() ? (*file)->Sync() : file.status());
    if (status.ok()) status = fs_.Rename(part, file_);
    if (status.ok()) status = fs_.SyncDir(base::JoinPath(scratch, ".."));
    if (!status.ok()) return status;
    output_->Set({Node::Text("file", file_), ctl::CountNode("keys", state.live_keys()),
                  Node::Number("revision", state.current_revision()), ctl::TextsNode("losses", losses_),
                  ctl::BoolNode("restored", false)});
    out << "Wrote " << file_ << ": " << state.live_keys() << " keys at revision " << state.current_revision()
        << ".\n";
    return status;
  }

  absl::Status Restore(std::ostream& out) {
    std::erase_if(members_, [](const server::Member& member) { return member.is_learner; });
    const server::DataVersion own =
        server::ReadDataVersion(fs_, disk_.member_dir).value_or(std::nullopt).value_or(server::DataVersion());
    // The replay assumes the default of --max-learners, so the list of the member itself has to agree.
    const auto listed =
        std::ranges::count(server::ReadPeers(fs_, disk_.member_dir), false, &server::Member::is_learner);
    if (listed > 1 || members_.size() != 1 || members_[0].id != own.member_id) {
      return absl::FailedPreconditionError(
          "this member is not known to be the only voter, so its directory stays. If the others are lost, "
          "run " +
          recover_command_);
    }
    members_[0].client_urls.clear();  // they would say that it has run in its new epoch
    server::RestoreRequest request{
        .member = server::DefaultConfig(),
        .voters = server::RestoredIdentity{own.member_id, own.cluster_id, members_},
        .go_on = GoOnUnlessInterrupted};
    request.member.data_dir = kept_;
    request.member.initial_cluster.clear();
    request.member.advertise_peer_urls.clear();
    absl::Status status = server::RestoreBackup(file_, request).status();
    if (const auto owner = server::OtherOwnerOf(disk_.member_dir); owner && status.ok())
      status = server::GiveTo(*owner, kept_);
    if (!status.ok()) return status;
    if (status = server::ExchangeForSalvaged(data_dir_); !status.ok()) return status;
    output_->Set({ctl::BoolNode("restored", true), Node::Text("oldData", kept_)});
    status = fs_.SyncDir(kept_);
    status.Update(fs_.SyncDir(base::JoinPath(kept_, "..")));
    if (status.ok()) out << "Restored it. Start the member as before. Its old data are in " << kept_ << ".\n";
    return status;
  }

  base::FileSystem& fs_ = base::PosixFileSystem();
  ctl::CommandOutput* output_ = nullptr;
  std::string wal_dir_;
  bool restore_ = false;
  server::DiskOptions disk_;
  std::string file_;
  std::string data_dir_, kept_;
  std::string recover_command_;
  storage::Salvaged salvaged_;
  std::vector<std::string> losses_;
  bool may_have_lost_auth_ = false;
  std::vector<server::Member> members_;
};

}  // namespace

std::vector<CommandEntry> SalvageCommands() {
  return {{"salvage", "DIR FILE", "write a backup of all that can be read from a damaged data directory",
           [] { return std::make_unique<SalvageCommand>(); }}};
}

}  // namespace kvd::utl
