#include "commands/member_archive.h"

#include <algorithm>

#include "base/log.h"
#include "base/strings.h"
#include "kvdpb/care.pb.h"
#include "server/recovery/replay/recovery_plan.h"

namespace kvd::ctl {
namespace {

// On this machine, the member's URL may lead to another directory, such as the archive of another cluster.
absl::Status CheckHasCluster(const ArchiveFlags& archive, uint64_t cluster_id) {
  const auto target = archive.Open();
  if (!target.ok()) return target.status();
  const auto names = server::archive::RecoveryPlanner(**target).AllTimelines();
  if (!names.ok()) return names.status();
  if (std::ranges::count(*names, cluster_id, &server::archive::TimelineName::cluster_id) > 0)
    return absl::OkStatus();
  return absl::NotFoundError(base::StrCat(
      "on this machine, ", archive.url(), " has no backup of the member's cluster, ", base::HexId(cluster_id),
      ". Run the command on a machine of that cluster, or name the archive with --from"));
}

}  // namespace

Exit AskMemberForArchive(Session& session, ArchiveFlags& archive) {
  kvdpb::ProblemsResponse response;
  const Status status = session.client().Call(kvdpb::ProblemsRequest(), &response, Retry::kRead);
  if (!status.ok() && status.code() != Code::kUnimplemented) {
    session.err() << "Without --from, a member must say where the archive is.\n";
    return FailedCall(status);
  }
  if (response.archive().empty()) {
    session.err() << "The member names no archive. It does so only if it has --backup-to, and only to an "
                     "administrator.\n";
    return Success();
  }
  session.err() << "Using the member's archive, " << response.archive() << "\n";
  archive.UseThatOfMember(response.archive(), response.archive_key_file());
  const absl::Status found = CheckHasCluster(archive, response.header().cluster_id());
  return found.ok() ? Success() : Fail(kExitError, std::string(found.message()));
}

}  // namespace kvd::ctl
