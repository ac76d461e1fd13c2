#include "server/recovery/restore/restore.h"

#include <atomic>
#include <memory>
#include <utility>

#include "absl/strings/strip.h"
#include "base/executor.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/notification.h"
#include "base/strings.h"
#include "server/archive/epochs.h"
#include "server/bootstrap/bootstrap.h"
#include "server/disk/log_membership.h"
#include "server/recovery/quiet_log.h"
#include "server/recovery/replay/member_state.h"
#include "server/recovery/restore/new_directory.h"
#include "server/recovery/restore/repeated_revisions.h"
#include "server/recovery/restore/staged_directory.h"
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

void LogAwaiting(const archive::AwaitingCluster& cluster, const MemberState& state) {
  const std::string epoch = archive::ShownEpoch(cluster.epoch);
  const int64_t raise = cluster.RaiseFrom(state.recovered.revision);
  if (state.raise.joins) {
    KVD_LOG(kInfo,
            "the other members were restored to the same state and run; this member gets their revision",
            {"history", epoch}, {"revision", cluster.first_revision});
  } else if (cluster.runs) {
    KVD_LOG(kWarn,
            "the other members run, and were restored in another way: this member cannot join them. Repeat "
            "their command, or restore all members again",
            {"history", epoch}, {"their-first-revision", cluster.first_revision});
  } else if (raise > 0 && raise % archive::kRaiseStep == 0 && raise != state.raise.raise) {
    KVD_LOG(
        kWarn,
        base::StrCat("the other members were restored to this state before, have run, and no longer write "
                     "the archive. Restore them again too. If they keep their data instead, restore this "
                     "member with ",
                     RaiseFlags(raise)),
        {"history", epoch});
  } else if (raise != state.raise.raise) {
    KVD_LOG(kWarn,
            "the other members were restored before, have run, and no longer write the archive. This member "
            "cannot "
            "join them: restore them again too, or start them and repeat this command",
            {"history", epoch}, {"their-first-revision", cluster.first_revision});
  }
}

absl::StatusOr<std::optional<archive::AwaitingCluster>> AwaitingClusterFor(archive::RecoveryPlanner& planner,
                                                                           const RestoreRequest& request) {
  if (!request.voters) return std::nullopt;
  const auto pause = [&request](base::Nanos time) {
    base::Notification().WaitForNotificationWithTimeout(time);
    return request.go_on();
  };
  return archive::FindAwaitingCluster(planner, request.voters->cluster_id, request.voters->member_id, pause);
}

bool HasPointInTime(const archive::Wanted& wanted) {
  return wanted.time || wanted.revision;
}

absl::StatusOr<Ancestry> AncestryOfSource(archive::RecoveryPlanner& planner, const archive::Wanted& wanted) {
  const absl::StatusOr<std::vector<archive::TimelineName>> names = planner.Timelines(wanted.timeline);
  const absl::StatusOr<std::vector<const archive::Timeline*>> all = planner.AllListed();
  if (!names.ok() || !all.ok()) return names.ok() ? all.status() : names.status();
  if (names->front().cluster_id != names->back().cluster_id) {
    KVD_LOG(
        kWarn,
        "the archive has several cluster IDs, one after the other, which count as one cluster. If they are "
        "different clusters, choose one with --timeline");
  }
  return AncestryInArchive(*all, names->back().cluster_id);
}

absl::StatusOr<std::vector<Member>> ReplayForMembers(archive::RecoveryPlanner& planner,
                                                     const std::string& timeline, const std::string& scratch,
                                                     const RestoreRequest& request) {
  struct Reader final : ReplayObserver {
    absl::Status OnEnd(const storage::Store& store) override {
      members = MembersIn(store).members;
      return absl::OkStatus();
    }
    std::vector<Member> members;
  } reader;
  archive::Wanted newest;
  if (absl::IsInvalidArgument(planner.Plan(newest).status())) newest.timeline = timeline;
  const QuietLog quiet(request.member, base::LogLevel::kWarn);
  base::ThreadExecutor apply("apply"), background("background");
  const absl::StatusOr<Recovered> recovered =
      Recover(planner, newest,
              {.compare = false,
               .make_backup = false,
               .observer = &reader,
               .max_learners = request.member.max_learners},
              {base::PosixFileSystem(), scratch}, {apply, background}, request.go_on);
  if (!recovered.ok()) return recovered.status();
  return std::move(reader.members);
}

// Machines may have joined after the point in time. A damaged end of the archive must not prevent its
// restore.
void AddLaterMembers(archive::Target& from, const std::string& timeline, const std::string& scratch,
                     const RestoreRequest& request, Ancestry& ancestry) {
  archive::RecoveryPlanner planner(from);
  const absl::StatusOr<std::vector<Member>> members = ReplayForMembers(planner, timeline, scratch, request);
  if (members.ok()) return ancestry.Add(*members);
  KVD_LOG(kWarn,
          "the archive does not give its newest members; if a machine has joined the cluster after the "
          "restored state, keep its member stopped",
          {"error", members.status()});
}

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

absl::StatusOr<RestoredRevisions> RestoreBackup(const std::string& path, const RestoreRequest& request) {
  base::FileSystem& fs = base::PosixFileSystem();
  NewDirectory target(request);
  if (absl::Status free = target.Check(); !free.ok()) return free;
  const absl::StatusOr<std::unique_ptr<base::File>> file = fs.Open(path, base::FileSystem::Mode::kRead);
  if (!file.ok()) return file.status();
  const absl::StatusOr<uint64_t> size = (*file)->Size();
  if (!size.ok()) return size.status();
  if (absl::Status database = storage::image::ImageReader::Open(**file).status(); !database.ok())
    return database;
  if (!request.skip_hash_check && !storage::image::HasSha256(*size)) {
    return absl::FailedPreconditionError(
        base::StrCat("snapshot missing hash but --skip-hash-check=false: ", path,
                     " is a copy of a member's database or was cut off; with --skip-hash-check it is "
                     "restored all the same"));
  }
  KVD_LOG(kInfo, "restoring snapshot", {"path", path}, {"data-dir", request.member.data_dir},
          {"wal-dir", request.member.wal_dir});

  if (absl::Status begun = target.Begin(); !begun.ok()) return begun;
  base::ThreadExecutor hashing("hashing");
  std::unique_ptr<ChecksumTask> checksum;
  if (!request.skip_hash_check) checksum = std::make_unique<ChecksumTask>(path, hashing);
  const auto unless_damaged = [&]() -> absl::Status {
    if (checksum != nullptr && !checksum->Failure().ok()) return checksum->Failure();
    return request.go_on();
  };
  const absl::Status built = target.Build({**file}, unless_damaged);
  // A wrong hash explains every error in the file.
  if (checksum != nullptr && (built.ok() || absl::IsDataLoss(built))) {
    if (absl::Status intact = checksum->Wait(); !intact.ok()) return intact;
  }
  absl::StatusOr<RestoredRevisions> revisions = built.ok() ? target.Publish() : built;
  if (!revisions.ok()) return revisions;
  KVD_LOG(kInfo, "restored snapshot", {"path", path}, {"data-dir", request.member.data_dir},
          {"wal-dir", request.member.wal_dir}, {"member-id", base::HexId(target.identity().member_id)},
          {"revision-in-snapshot", revisions->in_backup}, {"revision", revisions->restored});
  return revisions;
}

absl::StatusOr<RestoredRevisions> RestoreArchive(archive::Target& from, const archive::Wanted& wanted,
                                                 const RestoreRequest& request) {
  base::FileSystem& fs = base::PosixFileSystem();
  NewDirectory target(request);
  if (absl::Status free = target.Check(); !free.ok()) return free;
  archive::RecoveryPlanner planner(from);
  const auto awaiting = AwaitingClusterFor(planner, request);
  if (!awaiting.ok()) return awaiting.status();
  const absl::StatusOr<archive::RecoveryPlan> plan = PlanForMember(planner, wanted, *awaiting);
  if (!plan.ok()) return plan.status();
  absl::StatusOr<Ancestry> ancestry = request.voters ? Ancestry() : AncestryOfSource(planner, wanted);
  if (!ancestry.ok()) return ancestry.status();
  KVD_LOG(kInfo, "restoring from the archive", {"archive", from.url()}, {"timeline", plan->directory},
          {"base-revision", plan->base.mark.revision}, {"segments", plan->segments.size()},
          {"data-dir", request.member.data_dir}, {"wal-dir", request.member.wal_dir});

  if (absl::Status begun = target.Begin(); !begun.ok()) return begun;
  const std::string scratch = base::JoinPath(target.building_dir(), "recovery");
  if (absl::Status made = fs.CreateDirs(scratch); !made.ok()) return made;
  const bool is_own = WritesArchive(request.member, from.url());
  if (!request.voters && is_own && HasPointInTime(wanted))
    AddLaterMembers(from, wanted.timeline, scratch, request, *ancestry);
  const absl::StatusOr<MemberState> state = RecoverForMember(planner, *awaiting, request.given_raise, [&] {
    // A restore in the manner of etcdutl logs all that it does.
    const bool is_recovery = !request.voters && !request.is_copy;
    const QuietLog quiet(request.member, is_recovery ? base::LogLevel::kWarn : base::LogLevel::kInfo);
    base::ThreadExecutor apply("apply"), background("background");
    return Recover(planner, wanted,
                   {.compare = !request.skip_hash_check, .max_learners = request.member.max_learners},
                   {fs, scratch}, {apply, background}, request.go_on);
  });
  if (!state.ok()) return state.status();
  const Recovered& recovered = state->recovered;
  if (*awaiting) LogAwaiting(**awaiting, *state);
  if (wanted.timeline.empty()) WarnOfPredecessor(planner, recovered.plan);
  for (const absl::Status& damage : DamageSeen(planner, recovered.plan)) {
    KVD_LOG(kWarn, "restoring without a damaged file of the archive", {"error", damage});
  }

  absl::StatusOr<std::unique_ptr<base::File>> file = fs.Open(recovered.path, base::FileSystem::Mode::kRead);
  if (!file.ok()) return file.status();
  absl::Status built = target.Build(
      {**file, *ancestry, is_own, state->raise,
       HasPointInTime(wanted) ? std::nullopt : std::optional(recovered.revision),
       planner.AllListed().value_or(std::vector<const archive::Timeline*>()), !wanted.timeline.empty()},
      request.go_on);
  file->reset();
  if (built.ok()) built = fs.RemoveAll(scratch);
  absl::StatusOr<RestoredRevisions> revisions = built.ok() ? target.Publish() : built;
  if (!revisions.ok()) return revisions;
  KVD_LOG(kInfo, "restored from the archive", {"data-dir", request.member.data_dir},
          {"wal-dir", request.member.wal_dir}, {"member-id", base::HexId(target.identity().member_id)},
          {"history-in-archive", archive::ShownEpoch(recovered.plan.epoch)},
          {"moment", recovered.plan.time == 0 ? "" : archive::ShownTime(recovered.plan.time)},
          {"compared-hashes", recovered.compared.hashes}, {"applied-entries", recovered.entries},
          {"revision-in-archive", revisions->in_backup}, {"revision", revisions->restored});
  return revisions;
}

bool WritesArchive(const Config& member, const std::string& url) {
  // The parameters of a bucket only say how to reach it.
  const auto place = [](absl::string_view text) {
    return absl::StripSuffix(absl::StripPrefix(text.substr(0, text.find('?')), "file://"), "/");
  };
  return !member.backup_to.empty() && place(url) == place(member.backup_to);
}

absl::StatusOr<std::vector<Member>> NewestMembers(archive::Target& from, const std::string& timeline,
                                                  const RestoreRequest& request) {
  // It is never published, and only lends its place on the data's volume.
  StagedDirectory scratch(request.member.data_dir, request.member.wal_dir, base::PosixFileSystem(),
                          request.in_place);
  absl::Status ready = scratch.CheckFree();
  if (ready.ok()) ready = scratch.Begin();
  if (!ready.ok()) return ready;
  archive::RecoveryPlanner planner(from);
  return ReplayForMembers(planner, timeline, scratch.member_dir(), request);
}

}  // namespace kvd::server
