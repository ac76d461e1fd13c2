#include "archive_verify.h"

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <string>
#include <utility>

#include "absl/time/time.h"
#include "archive_flags.h"
#include "base/clock.h"
#include "base/executor.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/strings.h"
#include "local_member.h"
#include "print_facts.h"
#include "server/archive/epochs.h"
#include "server/recovery/replay/archive_replay.h"

namespace kvd::utl {
namespace {

namespace archive = server::archive;

// What the replays have found together.
struct Verified {
  void Add(const server::Recovered& replay) {
    hashes += replay.compared.hashes;
    uncompared += replay.revision - replay.plan.base.mark.revision - replay.compared.revisions;
    if (!replay.compared.store) ++bases_without_hash;
  }

  server::Recovered newest;
  uint64_t hashes = 0;
  int64_t uncompared = 0;  // revisions after a base that no hash covers
  int bases_without_hash = 0;
};

class VerifyCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags_ = &flags;
    archive_.Define(flags);
    flags.String("timeline", &timeline_, "the timeline of the archive, as `kvctl backup list` names it");
    flags.Bool("all", &all_, "replay from every base backup, and fail for a gap or a damaged file anywhere");
    flags.Duration("max-age", &max_age_,
                   "fail if the newest state in the archive is older; no limit if not set");
    flags.Bool("allow-no-hashes", &allow_no_hashes_,
               "succeed for an archive that replays but has no hashes, as one of kvd 0.2.0");
    flags.String(
        "scratch-dir", &scratch_parent_,
        "directory for the replay, with twice the size of the database free; $TMPDIR or /tmp if not set");
  }

  Exit Run(const GlobalOptions& options, Streams streams, const std::vector<std::string>& args) override {
    if (!args.empty()) return Fail(ctl::kExitBadArgs, "backup verify takes flags only");
    if (Exit format = CheckFormat(options.write_out); !format.ok()) return format;
    if (flags_->Changed("max-age") && max_age_ <= absl::ZeroDuration()) {
      return Fail(ctl::kExitError, "--max-age must be positive");
    }
    base::SetLogLevel(base::LogLevel::kWarn);  // cron sends a mail for any output
    if (const std::string file = flags_->Changed("from") ? "" : ctl::FindClusterFile(); !file.empty()) {
      const server::Config member = ctl::LocalMemberIfAny(file, streams.err);
      archive_.UseThatOfMember(member.backup_to, member.backup_encryption_key_file);
    }
    const absl::StatusOr<std::unique_ptr<archive::Target>> from = archive_.Open();
    if (!from.ok()) return FailedWith(from.status());
    const absl::StatusOr<std::string> scratch = MakeScratch();
    if (!scratch.ok()) return FailedWith(scratch.status());
    // A replay may take long, and the archive is listed before it.
    const absl::Time listed_at = absl::FromUnixNanos(base::SystemClock().Wall().count());
    Verified verified;
    absl::Status status = Verify(**from, *scratch, verified);
    status.Update(base::PosixFileSystem().RemoveAll(*scratch));
    if (status.ok()) status = Judge(verified, listed_at);
    if (!status.ok()) return FailedWith(status);
    Print(verified, options.write_out, streams);
    return Success();
  }

 private:
  // Only its owner can read it: it gets the decrypted data.
  absl::StatusOr<std::string> MakeScratch() const {
    std::error_code error;
    const std::string parent =
        scratch_parent_.empty() ? std::filesystem::temp_directory_path(error).string() : scratch_parent_;
    if (error) return absl::InvalidArgumentError(base::StrCat("$TMPDIR: ", error.message()));
    std::string path = base::JoinPath(parent, "kvutl-verify-XXXXXX");
    if (mkdtemp(path.data()) != nullptr) return path;
    return absl::InvalidArgumentError(
        base::StrCat("cannot create a directory in ", parent, ": ", std::strerror(errno)));
  }

  absl::Status Verify(archive::Target& target, const std::string& scratch, Verified& verified) const {
    archive::RecoveryPlanner planner(target);
    base::ThreadExecutor apply("apply"), background("background");
    const server::RecoveryOptions options{.make_backup = false};
    const server::RecoveryFiles files{base::PosixFileSystem(), scratch};
    archive::Wanted wanted;
    wanted.timeline = timeline_;
    absl::StatusOr<server::Recovered> newest =
        server::Recover(planner, wanted, options, files, {apply, background}, GoOnUnlessInterrupted);
    if (!newest.ok()) return newest.status();
    if (const std::vector<absl::Status> damage = server::DamageSeen(planner, newest->plan); !damage.empty()) {
      return absl::DataLossError(
          base::StrCat(damage.front().message(), "; the newest state can be restored without that file"));
    }
    if (timeline_.empty()) server::WarnOfPredecessor(planner, newest->plan);
    verified.Add(*newest);
    verified.newest = *std::move(newest);

    const auto replay = [&](const archive::RecoveryPlan& plan) {
      const absl::StatusOr<server::Recovered> state =
          server::Replay(planner, plan, options, files, {apply, background}, GoOnUnlessInterrupted);
      if (!state.ok()) return state.status();
      verified.Add(*state);
      const std::vector<absl::Status> damage = server::DamageSeen(planner, plan);
      return damage.empty() ? absl::OkStatus() : damage.front();
    };
    const archive::RecoveryPlan& done = verified.newest.plan;
    if (!all_ && verified.hashes > 0) return absl::OkStatus();
    const absl::StatusOr<std::vector<archive::TimelineName>> names =
        planner.Timelines(all_ ? timeline_ : done.directory);
    if (!names.ok()) return names.status();
    for (const archive::TimelineName& name : *names) {
      const absl::StatusOr<const archive::Timeline*> timeline = planner.Listed(name);
      if (!timeline.ok()) return timeline.status();
      std::vector<archive::RecoveryPlan> plans = archive::PlanEveryBase(**timeline);
      std::erase_if(plans, [&](const archive::RecoveryPlan& plan) {
        return plan.directory == done.directory && plan.base == done.base;
      });
      if (!all_) {
        // The base may be so new that its hash is not there yet. The base before leads to the same state.
        return !plans.empty() && plans.back().last >= done.last ? replay(plans.back()) : absl::OkStatus();
      }
      if (absl::Status whole = CheckUnbroken(**timeline); !whole.ok()) return whole;
      for (const archive::RecoveryPlan& plan : plans) {
        if (absl::Status replayed = replay(plan); !replayed.ok()) return replayed;
      }
    }
    return absl::OkStatus();
  }

  // The segments of a timeline without a base cannot be restored either.
  static absl::Status CheckUnbroken(const archive::Timeline& timeline) {
    std::vector<archive::Range> ranges = archive::RestorableRanges(timeline);
    if (ranges.empty() && timeline.segments.empty()) return absl::OkStatus();
    if (ranges.size() > 1) ranges.resize(1);
    return archive::CheckReachesEnd(timeline, ranges);
  }

  absl::Status Judge(const Verified& verified, absl::Time listed_at) const {
    const server::Recovered& newest = verified.newest;
    const absl::Duration age = listed_at - absl::FromUnixMillis(newest.plan.time);
    if (max_age_ > absl::ZeroDuration() && age > max_age_) {
      return absl::FailedPreconditionError(base::StrCat(
          "the newest state in the archive is of ", archive::ShownTime(newest.plan.time), " (revision ",
          newest.revision, "), ", absl::FormatDuration(absl::Trunc(age, absl::Milliseconds(1))),
          " ago; --max-age is ", absl::FormatDuration(max_age_)));
    }
    const absl::Duration ahead =
        absl::FromUnixMillis(newest.plan.time) - absl::FromUnixNanos(base::SystemClock().Wall().count());
    if (max_age_ > absl::ZeroDuration() && ahead > max_age_) {
      return absl::FailedPreconditionError(
          base::StrCat("the archive ends in the future, at ", archive::ShownTime(newest.plan.time),
                       ", so its age is unknown; check the clocks of the leader and of this machine"));
    }
    if (verified.hashes > 0 || allow_no_hashes_) return absl::OkStatus();
    return absl::FailedPreconditionError(
        base::StrCat("the archive replays to revision ", newest.revision,
                     ", but has no hash to compare with: kvd 0.2.0 records none, and later versions record "
                     "the first one shortly after a base backup. --allow-no-hashes accepts such an archive"));
  }

  static void Print(const Verified& verified, std::string_view format, Streams streams) {
    if (verified.bases_without_hash > 0) {
      streams.err << "Warning: base backups that no recorded hash covers: " << verified.bases_without_hash
                  << "\n";
    }
    if (verified.uncompared > 0) {
      streams.err << "Warning: revisions that no recorded hash covers: " << verified.uncompared << "\n";
    }
    const archive::RecoveryPlan& plan = verified.newest.plan;
    const std::string revision = base::StrCat(verified.newest.revision);
    const std::string time = archive::ShownTime(plan.time);
    const std::string hashes = base::StrCat(verified.hashes);
    const std::string epoch = archive::ShownEpoch(plan.epoch);
    if (format == "simple") {
      streams.out << "revision " << revision << " of " << time << " can be restored; equal hashes: " << hashes
                  << "\nhistory: " << epoch << "\n";
      return;
    }
    PrintFacts(format,
               {{"revision", revision, "Revision", "revision", revision},
                {"time", time, "Time", "time", time, /*quoted=*/true},
                {"equal hashes", hashes, "Equal hashes", "equalHashes", hashes},
                {"timeline", plan.directory, "Timeline", "timeline", plan.directory, /*quoted=*/true},
                {"history", epoch, "History", "history", epoch, /*quoted=*/true}},
               streams.out);
  }

  const FlagSet* flags_ = nullptr;
  ctl::ArchiveFlags archive_;
  std::string timeline_;
  std::string scratch_parent_;
  absl::Duration max_age_;
  bool all_ = false;
  bool allow_no_hashes_ = false;
};

}  // namespace

std::unique_ptr<Command> MakeVerifyCommand() {
  return std::make_unique<VerifyCommand>();
}

}  // namespace kvd::utl
