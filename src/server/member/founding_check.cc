#include "server/member/founding_check.h"

#include <algorithm>
#include <set>

#include "base/executor.h"
#include "base/log.h"
#include "base/strings.h"
#include "server/archive/catalogue.h"
#include "server/config/start_checks.h"
#include "server/member/backup_writer.h"
#include "server/membership/member.h"

namespace kvd::server {

absl::Status CheckArchiveBeforeFounding(const Config& config, archive::Target& target, uint64_t cluster_id,
                                        uint64_t member_id) {
  const absl::StatusOr<std::vector<archive::TimelineName>> names = archive::ListTimelines(target);
  if (!names.ok()) {
    KVD_LOG(kWarn,
            "this member has no data, and cannot check whether the archive has those of its cluster. If it "
            "has, stop all members, and run `kvutl restore --in-place`",
            {"archive", target.url()}, {"error", names.status()});
    return absl::OkStatus();
  }
  // A cluster that has grown from one founder, as after `kvutl restore --seed-cluster`, has the ID of that one alone.
  std::set<uint64_t> own = {cluster_id};
  for (const auto& [founder, urls] : ParseInitialCluster(config.initial_cluster).value_or(UrlsMap()))
    own.insert(ClusterIdOf({BootstrapMemberId(ToStrings(urls), config.initial_cluster_token)}));
  for (auto name = names->rbegin(); name != names->rend(); ++name) {
    if (!own.contains(name->cluster_id)) continue;
    if (const absl::StatusOr<archive::Timeline> last = archive::ReadTimeline(target, *name); last.ok()) {
      if (std::ranges::count(last->writer.absent, member_id) > 0) return absl::OkStatus();
      if (last->bases.empty() && last->segments.empty()) continue;
    }
    return UnlessSkipped(config, StartCheck::kArchive,
                         absl::FailedPreconditionError(
                             base::StrCat(config.data_dir, " has no data, but the archive ", target.url(),
                                          " has those of this cluster, so no empty one is founded. "
                                          "If no member has data, run `kvutl restore --in-place` on each. To "
                                          "begin anew, give all members an empty --backup-to")));
  }
  if (std::ranges::any_of(
          *names, [&](const archive::TimelineName& name) { return !own.contains(name.cluster_id); })) {
    KVD_LOG(kWarn,
            "this member has no data, and the archive has a cluster with another ID. If that is this cluster "
            "with other founders, stop all members, and run `kvutl restore --in-place`",
            {"archive", target.url()});
  }
  return absl::OkStatus();
}

absl::Status CheckArchiveBeforeFounding(const Config& config, base::FileSystem& fs, uint64_t cluster_id,
                                        uint64_t member_id) {
  constexpr std::chrono::seconds kPatience{10};
  // Not the writer's target, because an interrupted one stays so.
  const absl::StatusOr<std::unique_ptr<archive::Target>> target = BackupWriter::OpenTarget(config, fs);
  if (!target.ok() || *target == nullptr) return target.status();
  base::ThreadExecutor timer("archive-check");
  timer.PostAfter(kPatience, [&target] { (*target)->Interrupt(); });
  return CheckArchiveBeforeFounding(config, **target, cluster_id, member_id);
}

}  // namespace kvd::server
