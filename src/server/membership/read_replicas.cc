#include "server/membership/read_replicas.h"

#include <algorithm>
#include <string>

#include "base/log.h"
#include "base/strings.h"

namespace kvd::server {

bool IsReadReplica(const ClusterView& view, uint64_t id) {
  const Member* member = view.Find(id);
  return member != nullptr && member->is_read_replica;
}

size_t CountReadReplicas(const ClusterView& view) {
  return static_cast<size_t>(std::count_if(view.members.begin(), view.members.end(),
                                           [](const auto& entry) { return entry.second.is_read_replica; }));
}

absl::Status CheckRole(const Member& member, bool read_replica) {
  if (read_replica ? member.is_learner : !member.is_read_replica) return absl::OkStatus();
  const std::string id = base::HexId(member.id);
  return absl::FailedPreconditionError(
      base::StrCat("member ", id, " is a ",
                   read_replica ? "voter, so it must start without" : "read replica, so it must start with",
                   " --read-replica. To change its role, run `kvctl member remove ", id,
                   "`, and let it join again with an empty data directory"));
}

std::shared_ptr<const ClusterView> WithoutOtherReplicas(std::shared_ptr<const ClusterView> view) {
  if (CountReadReplicas(*view) == 0) return view;
  auto rest = std::make_shared<ClusterView>(*view);
  std::erase_if(rest->members, [&view](const auto& entry) {
    return entry.second.is_read_replica && entry.first != view->local_id;
  });
  return rest;
}

}  // namespace kvd::server
