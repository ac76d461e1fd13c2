#include "operator/backups.h"

#include <deque>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "base/check.h"
#include "server/bootstrap/bootstrap.h"
#include "server/disk/member_disk.h"
#include "server/recovery/recovered_member.h"
#include "server/recovery/replay/member_state.h"
#include "server/recovery/replay/restored_revision.h"
#include "server/recovery/restore/restored_member.h"
#include "storage/store.h"
#include "wal/wal.h"

namespace kvd::sim {
namespace {

namespace archive = server::archive;

// The apply thread of a restore, which has run each task before the restore waits for it. Timers never fire.
// The other threads of a tool only read ahead and clean up, so their tasks need not run at all.
class ImmediateExecutor final : public base::Executor {
 public:
  explicit ImmediateExecutor(base::Clock& clock) : clock_(clock) {}

  void Post(base::Task task) override {
    queue_.push_back(std::move(task));
    if (std::exchange(running_, true)) return;
    for (; !queue_.empty(); queue_.pop_front()) queue_.front()();
    running_ = false;
  }
  TimerId PostAfter(base::Nanos, base::Task) override { return 1; }
  bool Cancel(TimerId) override { return true; }
  base::Clock& clock() override { return clock_; }
  bool IsCurrent() const override { return running_; }

 private:
  base::Clock& clock_;
  std::deque<base::Task> queue_;
  bool running_ = false;
};

absl::StatusOr<server::RestoredRevisions> BuildFromFile(base::FileSystem& from, const std::string& path,
                                                        const server::RestoredIdentity& identity,
                                                        int64_t raise, server::StagedDirectory& target,
                                                        MachineDisk& disk, base::SimScheduler& scheduler) {
  const absl::StatusOr<std::unique_ptr<base::File>> file = from.Open(path, base::FileSystem::Mode::kRead);
  if (!file.ok()) return file.status();
  const std::unique_ptr<base::Executor> executor = scheduler.NewExecutor("tool");
  const absl::StatusOr<server::BackupFacts> facts = server::ReadBackupFacts(**file);
  if (!facts.ok()) return facts.status();
  server::Ancestry ancestry{.cluster_id = identity.cluster_id};
  ancestry.Add(facts->ancestry);
  const auto choose = [&](int64_t in_backup) {
    return server::FirstStateOfVoter(ancestry, in_backup, raise,
                                     archive::ToWallTime(scheduler.clock().Wall()));
  };
  return server::BuildRestoredMember(**file, identity, choose, target, disk.fs(), *executor, *executor,
                                     server::AlwaysGoOn, disk.EngineOpener());
}

absl::StatusOr<StoreState> StateOnDisk(const server::Config& config, MachineDisk& disk,
                                       base::SimScheduler& scheduler) {
  const std::unique_ptr<base::Executor> executor = scheduler.NewExecutor("tool");
  server::MemberDisk member(SimulatedDiskOptions(config, disk), disk.fs(), *executor);
  const absl::StatusOr<server::MemberDisk::Contents> contents = member.Read();
  if (!contents.ok()) return contents.status();
  const std::optional<StoreState> state = ReadState(*contents->store);
  if (!state) return absl::DataLossError("the restored store cannot be read");
  return *state;
}

}  // namespace

Backups::Backups(Fleet& fleet)
    : fleet_(fleet),
      world_(fleet.world()),
      random_(world_.RandomFor("backups")),
      archive_(archive::MakeFileTarget(fleet.archive(), kArchiveDirectory, 0, 0)) {}

void Backups::Save(Machine& machine) {
  const std::unique_ptr<storage::StoreImage> image = machine.node()->store().OpenImage();
  const File& file = files_.emplace_back(File{absl::StrCat("/backup", files_.size()), image->revision()});
  world_.Note(absl::StrCat(machine.name(), " saves ", file.path, " at revision ", file.revision));
  KVD_CHECK(server::WriteSnapshotFile(*image, storage_, file.path, server::Checksum::kNone).ok(),
            "a backup can be written");
}

int64_t Backups::RaiseFor(const File& file) {
  const bool restored_since = fleet_.ledger().highest_revision() > file.revision + archive::kRaiseStep / 2;
  if (!restored_since) return archive::kRaiseStep;
  // kvutl also reads the former data directory of the machine.
  return *archive::RaiseByClock(file.revision, fleet_.ledger().highest_revision(),
                                archive::ToWallTime(world_.scheduler().clock().Wall()));
}

bool Backups::ArchiveKnowsLastRestore() {
  archive::RecoveryPlanner planner(*archive_);
  const absl::StatusOr<archive::RaiseChoice> choice = archive::ChooseRaise(planner, 0, std::nullopt);
  return choice.ok() && fleet_.ledger().highest_revision() < choice->highest + archive::kRaiseStep / 2;
}

std::optional<Backups::Command> Backups::DrawFromArchive(bool at_rest) {
  Command command;
  // While a cluster writes, its newest state differs from one machine to the next.
  if (!at_rest || random_.Chance(0.5)) command.wanted.revision = fleet_.ledger().AnyRevision(random_);
  if (last_ && last_->file < 0 && last_->wanted.revision && random_.Chance(0.5))
    command.wanted = last_->wanted;
  archive::RecoveryPlanner planner(*archive_);
  absl::StatusOr<archive::RecoveryPlan> plan = planner.Plan(command.wanted);
  if (absl::IsInvalidArgument(plan.status())) {
    // Several epochs have the point, and the operator has to name one.
    command.wanted.timeline = planner.AllTimelines()->back().ToString();
    plan = planner.Plan(command.wanted);
  }
  if (plan.ok()) {
    command.timeline = plan->directory;
    return command;
  }
  world_.Count(Occurrence::kArchiveRefused, plan.status().ToString());
  return std::nullopt;
}

Backups::Command Backups::Draw(bool for_minority, bool at_rest) {
  std::optional<Command> command;
  if (fleet_.has_archive() && random_.Chance(0.8) && ArchiveKnowsLastRestore())
    command = DrawFromArchive(at_rest);
  if (!command) {
    const bool again = last_ && last_->file >= 0 && random_.Chance(0.6);
    const int file = again ? last_->file : static_cast<int>(random_.Below(files_.size()));
    const bool same_raise = again && for_minority && random_.Chance(0.7);
    command = Command{.file = file, .raise = same_raise ? last_->raise : RaiseFor(files_[file])};
  }
  if (last_ && last_->file == command->file && last_->wanted.revision == command->wanted.revision) {
    world_.Count(Occurrence::kRestoreAgain);
  }
  last_ = command;
  return *command;
}

void Backups::Restore(Command& command, Machine& machine) {
  auto disk = std::make_unique<MachineDisk>();
  const server::Config config = machine.Settings();
  absl::StatusOr<server::RestoredRevisions> revisions = Build(command, config, *disk);
  // The members that were restored first may have added a second cluster to the archive.
  if (absl::IsInvalidArgument(revisions.status()) && command.file < 0) {
    command.wanted.timeline = command.timeline;
    revisions = Build(command, config, *disk);
  }
  Install(command, revisions, std::move(disk), machine);
}

void Backups::Recover(Command command, Machine& machine) {
  if (command.file < 0) command.wanted.timeline = command.timeline;
  auto disk = std::make_unique<MachineDisk>();
  const absl::StatusOr<server::RestoredRevisions> revisions = BuildRecoveredMember(command, machine, *disk);
  Install(command, revisions, std::move(disk), machine);
}

absl::StatusOr<server::RestoredRevisions> Backups::BuildRecoveredMember(const Command& command,
                                                                        Machine& machine, MachineDisk& disk) {
  const server::Config config = machine.Settings();
  ImmediateExecutor apply(world_.scheduler().clock());
  const std::unique_ptr<base::Executor> tool = world_.scheduler().NewExecutor("tool");
  archive::RecoveryPlanner planner(*archive_);
  server::Evidence evidence{
      .source = {}, .is_own_archive = command.file < 0, .own_timelines = *planner.AllListed()};
  const std::optional<server::MemberFacts> old = server::ReadMemberFacts(
      SimulatedDiskOptions(config, machine.disk()), machine.disk().fs(), {apply, *tool});
  if (old) evidence.old_data = old->ancestry;

  MachineDisk scratch;
  absl::StatusOr<std::unique_ptr<base::File>> file;
  if (command.file < 0) {
    const absl::StatusOr<server::Recovered> replayed =
        server::Recover(planner, command.wanted, {}, {scratch.fs(), "/", scratch.EngineOpener()},
                        {apply, *tool}, server::AlwaysGoOn);
    if (!replayed.ok()) return replayed.status();
    file = scratch.fs().Open(replayed->path, base::FileSystem::Mode::kRead);
    evidence.source_archive =
        server::AncestryInArchive(evidence.own_timelines, evidence.own_timelines.back()->name.cluster_id);
  } else {
    file = storage_.Open(files_[command.file].path, base::FileSystem::Mode::kRead);
  }
  const absl::StatusOr<server::BackupFacts> facts =
      file.ok() ? server::ReadBackupFacts(**file) : file.status();
  if (!facts.ok()) return facts.status();
  evidence.source = *facts;
  const server::Ancestry ancestry = server::AncestryOf(config, evidence);

  server::StagedDirectory target(config.data_dir, "", disk.fs());
  if (absl::Status begun = target.Begin(); !begun.ok()) return begun;
  const auto choose = [&](int64_t in_backup) {
    return server::FirstStateOfRecoveredMember(ancestry, in_backup, std::nullopt,
                                               archive::ToWallTime(world_.scheduler().clock().Wall()),
                                               random_.Next());
  };
  const absl::StatusOr<server::RestoredRevisions> revisions =
      server::BuildRestoredMember(**file, server::RecoveredIdentity(config, ancestry, random_.Next()), choose,
                                  target, disk.fs(), *tool, *tool, server::AlwaysGoOn, disk.EngineOpener());
  const absl::Status published = revisions.ok() ? target.Publish() : revisions.status();
  return published.ok() ? revisions : published;
}

void Backups::Install(Command& command, const absl::StatusOr<server::RestoredRevisions>& revisions,
                      std::unique_ptr<MachineDisk> disk, Machine& machine) {
  const absl::StatusOr<StoreState> state =
      revisions.ok() ? StateOnDisk(machine.Settings(), *disk, world_.scheduler()) : revisions.status();
  if (!state.ok()) return world_.verdict().Fail("restore", state.status().ToString());
  world_.Count(
      command.file < 0                       ? Occurrence::kFromArchive
      : command.raise == archive::kRaiseStep ? Occurrence::kFromFile
                                             : Occurrence::kFromFileWithBump,
      absl::StrCat(machine.name(), " from revision ", revisions->in_backup, " to ", revisions->restored));
  fleet_.ledger().OnRestored(revisions->in_backup, *state);
  if (command.choice < 0) command.choice = fleet_.ledger().Choose({.inherited = state->writes});
  disk->choice = command.choice;
  machine.ReplaceDisk(std::move(disk));
}

absl::StatusOr<server::RestoredRevisions> Backups::Build(const Command& command, const server::Config& config,
                                                         MachineDisk& disk) {
  absl::StatusOr<server::BootstrapResult> cluster = server::StaticCluster(config, {});
  if (!cluster.ok()) return cluster.status();
  const server::RestoredIdentity identity{cluster->local_id, cluster->cluster_id,
                                          std::move(cluster->members)};
  server::StagedDirectory target(config.data_dir, "", disk.fs());
  if (absl::Status free = target.CheckFree(); !free.ok()) return free;
  if (absl::Status begun = target.Begin(); !begun.ok()) return begun;
  absl::StatusOr<server::RestoredRevisions> revisions =
      command.file < 0 ? BuildFromArchive(command.wanted, identity, target, disk)
                       : BuildFromFile(storage_, files_[command.file].path, identity, command.raise, target,
                                       disk, world_.scheduler());
  if (!revisions.ok()) return revisions;
  if (absl::Status published = target.Publish(); !published.ok()) return published;
  return revisions;
}

absl::StatusOr<server::RestoredRevisions> Backups::BuildFromArchive(const archive::Wanted& wanted,
                                                                    const server::RestoredIdentity& identity,
                                                                    server::StagedDirectory& target,
                                                                    MachineDisk& disk) {
  archive::RecoveryPlanner planner(*archive_);
  const auto sleep = [this](base::Nanos time) {
    world_.RunFor(time);
    return absl::OkStatus();
  };
  const absl::StatusOr<std::optional<archive::AwaitingCluster>> awaiting =
      archive::FindAwaitingCluster(planner, identity.cluster_id, identity.member_id, sleep);
  if (!awaiting.ok()) return awaiting.status();
  MachineDisk scratch;
  ImmediateExecutor apply(world_.scheduler().clock());
  const std::unique_ptr<base::Executor> background = world_.scheduler().NewExecutor("tool");
  const absl::StatusOr<server::MemberState> state =
      server::RecoverForMember(planner, *awaiting, std::nullopt, [&] {
        return server::Recover(planner, wanted, {}, {scratch.fs(), "/", scratch.EngineOpener()},
                               {apply, *background}, server::AlwaysGoOn);
      });
  if (!state.ok()) return state.status();
  return BuildFromFile(scratch.fs(), state->recovered.path, identity, state->raise.raise, target, disk,
                       world_.scheduler());
}

}  // namespace kvd::sim
