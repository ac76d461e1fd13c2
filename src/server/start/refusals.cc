#include "server/start/refusals.h"

#include "base/cause.h"
#include "base/io_error.h"
#include "base/log.h"
#include "base/strings.h"
#include "server/bootstrap/recovery_advice.h"
#include "server/config/start_checks.h"
#include "server/disk/repair_record.h"
#include "server/membership/member_files.h"
#include "server/recovery/failover/rejoin.h"

namespace kvd::server {
namespace {

template <typename... Parts>
absl::Status RefuseStart(const Parts&... parts) {
  return absl::FailedPreconditionError(base::StrCat(parts...));
}

absl::Status CancelRecovery(const Config& config, const StartFacts& facts, const std::string& quorum_url,
                            const BootstrapEnvironment& environment) {
  const absl::StatusOr<FailoverRecord> record =
      RecordEvent(*environment.fs, config.MemberDir(),
                  failover_event::QuorumFound{quorum_url, facts.members.size() == 1});
  if (!record.ok()) return record.status();
  if (!HasShutDown(*record)) {
    return RefuseStart("the failover was cancelled, because the member at ", quorum_url,
                       " has a quorum. The data of this member are unchanged; start it again");
  }
  const bool is_take_back = PhaseOf(*record) != FailoverPhase::kCancelled;
  return RefuseStart(is_take_back ? "the take-back was cancelled, because the other side runs: " : "",
                     WhyItStaysDown(config, *record, facts.own.cluster_id, {}, environment));
}

}  // namespace

absl::Status EnforceBar(const Config& config, const StartFacts& facts,
                        const BootstrapEnvironment& environment) {
  switch (BarOf(config, facts)) {
    case StartBar::kNothingToForce:
      return RefuseStart("--force-new-cluster: there are no data of a member in ", config.data_dir,
                         ". Correct --data-dir, or start without the flag to found or join a cluster");
    case StartBar::kRemoved:
      return RefuseStart(
          "this member was removed from its cluster, and stays out; disable its service. To join again "
          "without "
          "its data: `",
          RecoverCommand(config, {}, 0), "`");
    case StartBar::kUnreadableRecord:
      return RefuseStart(
          facts.failover_damage.message(),
          ". If the last failover chose this member, rename that file. If it chose another, join that one: `",
          RecoverCommand(config, {}, 0), "`");
    case StartBar::kShutDown:
      return RefuseStart(
          WhyItStaysDown(config, facts.failover, facts.own.cluster_id, facts.members, environment));
    case StartBar::kLostLog:
      return UnlessSkipped(
          config, StartCheck::kLostLog,
          RefuseStart("an earlier run has found that ", facts.lost_log.value_or(""), "; to join them: `",
                      RecoverCommand(config, facts.members, facts.own.member_id), "`"));
    case StartBar::kNone:
      break;
  }
  if (!facts.has_data && IsForced(config, facts)) {
    KVD_LOG(kWarn, "--force-new-cluster: there are no data of a member; founding an empty cluster",
            {"data-dir", config.data_dir});
  }
  return absl::OkStatus();
}

absl::Status EnforceObjection(const Config& config, const StartFacts& facts, const StartPlan& plan,
                              const BootstrapEnvironment& environment) {
  const std::string mark = MemberPath(config.data_dir, file_name::kForced);
  // Otherwise a service manager would repeat the start until the others are briefly down.
  if (plan.objection == StartObjection::kWouldSplit) {
    const absl::Status noted = base::WriteFileAtomically(*environment.fs, mark, kRefusedMark);
    if (!noted.ok()) return noted;
  }
  switch (plan.objection) {
    case StartObjection::kFlagLeftOver:
      return UnlessSkipped(config, StartCheck::kLeader,
                           RefuseStart("--force-new-cluster may be left from the previous start, and would "
                                       "stop other members. Remove the "
                                       "setting, and start this member. If the quorum is lost, then run "
                                       "`kvctl failover`, or set it again. "
                                       "To force this start, delete the file ",
                                       mark));
    case StartObjection::kWouldSplit:
      return UnlessSkipped(
          config, StartCheck::kLeader,
          RefuseStart(
              "--force-new-cluster would split the cluster: the member at ", plan.answers.quorum_url,
              " has a leader and a quorum. Remove the setting. To give up the writes that only the "
              "others have, stop them, and start this member once without the setting and then with it"));
    case StartObjection::kCancelled:
      return CancelRecovery(config, facts, plan.answers.quorum_url, environment);
    case StartObjection::kNone:
      break;
  }
  return absl::OkStatus();
}

absl::Status WithAdvice(const Config& config, MemberDisk& disk, const absl::Status& status) {
  if (!absl::IsDataLoss(status)) return status;
  const std::vector<Member>& known = disk.known_members();
  const std::vector<Member> members = PeersOrStored(disk.file_system(), config.MemberDir(), known);
  const char* const first =
      base::CanPass(status) ? "; the data may be intact, so check the disk and start again first" : "";
  return base::Reworded(status,
                        base::StrCat(status.message(), first,
                                     HowToRecover(config, members, 0, !known.empty(), disk.HasBothParts())));
}

}  // namespace kvd::server
