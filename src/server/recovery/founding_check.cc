#include "server/recovery/founding_check.h"

#include <algorithm>

#include "base/executor.h"
#include "base/log.h"
#include "base/strings.h"
#include "server/archive/catalogue.h"
#include "server/config/start_checks.h"
#include "server/membership/renamed_data/renames.h"

namespace kvd::server {

absl::Status CheckNoRenamedData(const Config& config, base::FileSystem& fs) {
  for (const std::string& name : fs.List(config.data_dir).value_or(std::vector<std::string>())) {
    // A member that has left on purpose may begin a store of its own.
    if (ReasonOfName(name).value_or(RenameReason::kRemoved) == RenameReason::kRemoved) continue;
    const std::string path = base::JoinPath(config.data_dir, name);
    const bool is_link = IsLinkToRenamedData(fs, path);
    return absl::FailedPreconditionError(base::StrCat(
        path, is_link ? " shows that this member is to join a cluster" : " has the data of a cluster",
        ", so no empty cluster is founded. ",
        config.library.is_open ? "To join its other members, set `join` to their addresses"
        : config.initial_cluster_state == ClusterState::kAuto
            ? "Start the members that have data"
            : "To join its other members, use the settings that `kvctl member recover` shows",
        ". If none has data, see \"Restore the cluster\" in docs/recovery.md. To begin anew, ",
        is_link ? "remove that link" : "move that directory out of " + config.data_dir));
  }
  return absl::OkStatus();
}

absl::Status CheckArchiveBeforeFounding(const Config& config, archive::Target& target, uint64_t cluster_id,
                                        uint64_t member_id) {
  const absl::StatusOr<std::vector<archive::TimelineName>> names = archive::ListTimelines(target);
  if (!names.ok()) {
    KVD_LOG(kWarn,
            "this member has no data, and cannot check whether the archive has the data of its cluster. If "
            "it has, stop all members, and run `kvutl recover` on one of them",
            {"archive", target.url()}, {"error", names.status()});
    return absl::OkStatus();
  }
  bool has_data = false;
  bool has_own_data = false;
  for (auto name = names->rbegin(); name != names->rend() && !has_own_data; ++name) {
    const bool is_own = name->cluster_id == cluster_id;
    if (has_data && !is_own) continue;
    if (const absl::StatusOr<archive::Timeline> last = archive::ReadTimeline(target, *name); last.ok()) {
      if (is_own && std::ranges::count(last->writer.absent, member_id) > 0) return absl::OkStatus();
      if (last->bases.empty() && last->segments.empty()) continue;
    }
    has_data = true;
    has_own_data = is_own;
  }
  if (!has_data) return absl::OkStatus();
  return UnlessSkipped(config, StartCheck::kArchive,
                       absl::FailedPreconditionError(base::StrCat(
                           config.data_dir, " has no data, but the archive ", target.url(),
                           " has the data of a cluster, so no empty cluster is founded. Start "
                           "the members that have data. If none has, "
                           "stop all members, and run ",
                           config.library.is_embedded ? "Member::Recover (kvd.recover)" : "`kvutl recover`",
                           " on one of them. A new cluster needs an empty --backup-to, unless "
                           "it is meant to share this one")));
}

absl::Status CheckArchiveBeforeFounding(const Config& config, base::FileSystem& fs, uint64_t cluster_id,
                                        uint64_t member_id) {
  constexpr std::chrono::seconds kPatience{10};
  // Not the writer's target, because an interrupted one stays so.
  const absl::StatusOr<std::unique_ptr<archive::Target>> target = archive::OpenTargetOf(config, fs);
  if (!target.ok() || *target == nullptr) return target.status();
  base::ThreadExecutor timer("archive-check");
  timer.PostAfter(kPatience, [&target] { (*target)->Interrupt(); });
  return CheckArchiveBeforeFounding(config, **target, cluster_id, member_id);
}

}  // namespace kvd::server
