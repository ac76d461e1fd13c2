// restore: a new member with the state of any moment, from the archive that kvd writes with --backup-to.
#include <optional>
#include <utility>

#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "archive_flags.h"
#include "archive_verify.h"
#include "base/executor.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/strings.h"
#include "command.h"
#include "new_member.h"
#include "progress.h"
#include "recovery/member_state.h"
#include "recovery/point_in_time.h"
#include "recovery/recovery.h"
#include "server/archive/histories.h"
#include "server/archive/recovery_plan.h"
#include "server/archive/restored_revision.h"
#include "server/archive/target.h"
#include "server/disk/log_membership.h"
#include "server/restore/repeated_revisions.h"
#include "server/restore/restored_member.h"
#include "server/restore/staged_directory.h"

namespace kvd::utl {
namespace {

namespace archive = server::archive;

absl::Status SleepUnlessInterrupted(base::Nanos time) {
  absl::SleepFor(absl::FromChrono(time));
  return GoOnUnlessInterrupted();
}

void LogAwaiting(const archive::AwaitingCluster& cluster, const server::MemberState& state) {
  const std::string history = archive::ShownHistory(cluster.history);
  const int64_t raise = cluster.RaiseFrom(state.recovered.revision);
  if (state.raise.joins) {
    KVD_LOG(kInfo,
            "the other members were restored to the same state and run; this member gets their revision",
            {"history", history}, {"revision", cluster.first_revision});
  } else if (cluster.runs) {
    KVD_LOG(kWarn,
            "the other members run, and were restored in another way: this member cannot join them. Repeat "
            "their command, or restore all members again",
            {"history", history}, {"their-first-revision", cluster.first_revision});
  } else if (raise > 0 && raise % archive::kRaiseStep == 0 && raise != state.raise.raise) {
    KVD_LOG(
        kWarn,
        base::StrCat("the other members were restored to this state before, have run, and no longer write "
                     "the archive. Restore them again too. If they keep their data instead, restore this "
                     "member with ",
                     server::RaiseFlags(raise)),
        {"history", history});
  } else if (raise != state.raise.raise) {
    KVD_LOG(kWarn,
            "the other members were restored before, have run, and no longer write the archive. This member "
            "cannot "
            "join them: restore them again too, or start them and repeat this command",
            {"history", history}, {"their-first-revision", cluster.first_revision});
  }
}

class RestoreMomentCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags_ = &flags;
    archive_.Define(flags);
    flags.String("to-time", &to_time_,
                 "the point in time, such as 2026-12-17T04:00Z; the newest one if there is none");
    flags.Int64("to-revision", &to_revision_, "restore the state after this revision, instead of --to-time");
    flags.String("timeline", &timeline_, "the timeline of the archive, as `kvctl backup list` names it");
    flags.Bool("skip-hash-check", &skip_hash_check_,
               "restore a state that differs from the hashes that the cluster recorded");
    member_.Define(flags);
  }

  Exit Run(const GlobalOptions&, Streams streams, const std::vector<std::string>& args) override {
    if (!args.empty()) return Fail(ctl::kExitBadArgs, "restore takes flags only");
    if (Exit wrong = member_.Resolve(); !wrong.ok()) return wrong;
    const absl::StatusOr<archive::Wanted> wanted = Moment();
    if (!wanted.ok()) return FailedWith(wanted.status());
    const absl::StatusOr<bool> due = member_.AwaitTurn();
    if (!due.ok()) return FailedWith(due.status());
    if (!*due) return Success();
    ArchivedMembers archived;
    if (member_.IsOwnArchive(archive_.url())) {
      // Otherwise a directory that is in use would be reported as a fault of the archive.
      if (const absl::Status free = Staged().CheckFree(); !free.ok()) return FailedWith(free);
      archived = [this] { return NewestMembers(); };
    }
    const absl::StatusOr<server::RestoredIdentity> identity = member_.Identity(archived);
    if (!identity.ok()) return FailedWith(identity.status());
    const absl::Status restored = Restore(*wanted, *identity, streams);
    return restored.ok() ? Success() : FailedWith(restored);
  }

 private:
  absl::StatusOr<archive::Wanted> Moment() const {
    archive::Wanted wanted;
    wanted.timeline = timeline_;
    if (flags_->Changed("to-revision")) {
      if (flags_->Changed("to-time")) {
        return absl::InvalidArgumentError("--to-time and --to-revision exclude each other");
      }
      if (to_revision_ < 1) return absl::InvalidArgumentError("--to-revision must be at least 1");
      wanted.revision = to_revision_;
    } else if (flags_->Changed("to-time")) {
      const absl::StatusOr<archive::WallTime> time = server::ParsePointInTime(to_time_);
      if (!time.ok()) return time.status();
      wanted.time = *time;
      wanted.now = archive::ToWallTime(base::SystemClock().Wall());
    }
    return wanted;
  }

  server::StagedDirectory Staged() const {
    return {member_.data_dir(), member_.wal_dir(), base::PosixFileSystem(), member_.in_place()};
  }

  // A replay of its own, because the wanted point in time may have machines that are gone.
  absl::StatusOr<std::vector<server::Member>> NewestMembers() const {
    struct Reader final : server::ReplayObserver {
      absl::Status OnEnd(const storage::Store& store) override {
        members = server::MembersIn(store).members;
        return absl::OkStatus();
      }
      std::vector<server::Member> members;
    } reader;
    base::FileSystem& fs = base::PosixFileSystem();
    // It is never published, and only lends its place on the data's volume.
    server::StagedDirectory scratch = Staged();
    absl::Status ready = scratch.CheckFree();
    if (ready.ok()) ready = scratch.Begin();
    if (!ready.ok()) return ready;
    const absl::StatusOr<std::unique_ptr<archive::Target>> from = archive_.Open();
    if (!from.ok()) return from.status();
    archive::RecoveryPlanner planner(**from);
    base::ThreadExecutor apply("apply"), background("background");
    const absl::StatusOr<server::Recovered> recovered = server::Recover(
        planner, archive::Wanted(), {.compare = false, .make_backup = false, .observer = &reader},
        {fs, scratch.member_dir()}, {apply, background}, GoOnUnlessInterrupted);
    if (!recovered.ok()) return recovered.status();
    return std::move(reader.members);
  }

  absl::Status Restore(const archive::Wanted& wanted, const server::RestoredIdentity& identity,
                       Streams streams) {
    base::FileSystem& fs = base::PosixFileSystem();
    server::StagedDirectory target = Staged();
    if (absl::Status free = target.CheckFree(); !free.ok()) return free;
    const absl::StatusOr<std::unique_ptr<archive::Target>> from = archive_.Open();
    if (!from.ok()) return from.status();
    archive::RecoveryPlanner planner(**from);
    const absl::StatusOr<std::optional<archive::AwaitingCluster>> awaiting = archive::FindAwaitingCluster(
        planner, identity.cluster_id, identity.member_id, SleepUnlessInterrupted);
    if (!awaiting.ok()) return awaiting.status();
    const absl::StatusOr<archive::RecoveryPlan> plan = server::PlanForMember(planner, wanted, *awaiting);
    if (!plan.ok()) return plan.status();
    KVD_LOG(kInfo, "restoring from the archive", {"archive", archive_.url()}, {"timeline", plan->directory},
            {"base-revision", plan->base.mark.revision}, {"segments", plan->segments.size()},
            {"data-dir", member_.data_dir()}, {"wal-dir", member_.wal_dir()});

    if (absl::Status begun = target.Begin(); !begun.ok()) return begun;
    const std::string scratch = base::JoinPath(target.member_dir(), "recovery");
    if (absl::Status made = fs.CreateDirs(scratch); !made.ok()) return made;
    absl::StatusOr<server::MemberState> state;
    {
      base::ThreadExecutor apply("apply"), background("background");
      const auto recover = [&] {
        return server::Recover(planner, wanted, {.compare = !skip_hash_check_}, {fs, scratch},
                               {apply, background}, GoOnUnlessInterrupted);
      };
      state = server::RecoverForMember(planner, *awaiting, member_.given_raise(), recover);
    }
    if (!state.ok()) return state.status();
    const server::Recovered& recovered = state->recovered;
    if (*awaiting) LogAwaiting(**awaiting, *state);
    if (wanted.timeline.empty()) WarnOfPredecessor(planner, recovered.plan);
    for (const absl::Status& damage : DamageSeen(planner, recovered.plan)) {
      KVD_LOG(kWarn, "restoring without a damaged file of the archive", {"error", damage});
    }

    absl::StatusOr<server::RestoredRevisions> revisions;
    {
      const absl::StatusOr<std::unique_ptr<base::File>> file =
          fs.Open(recovered.path, base::FileSystem::Mode::kRead);
      if (!file.ok()) return file.status();
      base::ThreadExecutor syncing("syncing"), sorting("sorting");  // the second uses the first
      ctl::Progress progress(streams.terminal, "restoring", (*file)->Size().value_or(0));
      const auto go_on = [&] {
        progress.Advance(server::kGoOnBytes);
        return GoOnUnlessInterrupted();
      };
      revisions = server::BuildRestoredMember(**file, identity,
                                              server::RaiseFor(target, member_.given_raise(), state->raise),
                                              target, fs, sorting, syncing, go_on);
    }
    if (!revisions.ok()) return revisions.status();
    if (absl::Status fresh =
            server::CheckRepeatedRevisions(target, member_.given_raise(), identity, *revisions, state->raise);
        !fresh.ok())
      return fresh;
    if (absl::Status removed = fs.RemoveAll(scratch); !removed.ok()) return removed;
    if (absl::Status go_on = GoOnUnlessInterrupted(); !go_on.ok()) return go_on;
    if (absl::Status published = target.Publish(); !published.ok()) return published;
    LogMembers(identity);
    KVD_LOG(kInfo, "restored from the archive", {"data-dir", member_.data_dir()},
            {"wal-dir", member_.wal_dir()}, {"member-id", base::HexId(identity.member_id)},
            {"history-in-archive", archive::ShownHistory(recovered.plan.history)},
            {"moment", recovered.plan.time == 0 ? "" : archive::ShownTime(recovered.plan.time)},
            {"compared-hashes", recovered.compared.hashes}, {"applied-entries", recovered.entries},
            {"revision-in-archive", revisions->in_backup}, {"revision", revisions->restored});
    return absl::OkStatus();
  }

  const FlagSet* flags_ = nullptr;
  ctl::ArchiveFlags archive_;
  std::string to_time_, timeline_;
  int64_t to_revision_ = 0;
  bool skip_hash_check_ = false;
  NewMemberFlags member_;
};

}  // namespace

std::vector<CommandEntry> ArchiveCommands() {
  return {{"restore", "--from URL --data-dir DIR", "make the data directory of a new member from an archive",
           [] { return std::make_unique<RestoreMomentCommand>(); }},
          {"backup verify", "--from URL",
           "replay an archive, and compare it with the hashes that the cluster recorded", MakeVerifyCommand}};
}

}  // namespace kvd::utl
