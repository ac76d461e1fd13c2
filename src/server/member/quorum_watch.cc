#include "server/member/quorum_watch.h"

#include <chrono>
#include <memory>

#include "base/log.h"
#include "server/gate/gate.h"
#include "server/member/client_ports.h"
#include "server/member/v2_guard.h"
#include "server/node/node.h"
#include "server/replica/fence.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kQuorumPoll = std::chrono::milliseconds(50);
// A member that reaches a quorum knows a leader well before so many election timeouts have passed.
constexpr int kTimeoutsWithoutQuorum = 3;

// Whether the member's data are those of its cluster at some point in time, and the newest that it knows of.
bool HasDataToServe(const Node& node, V2Guard& v2_guard) {
  if (node.replica().applier().applied_index() < node.replica().state().commit) return false;
  const std::shared_ptr<const ClusterView> view = node.cluster().View();
  const Member* own = view->Find(node.member_id());
  // A member has client URLs once the cluster has committed an entry from it.
  const bool has_taken_part = own != nullptr && !own->client_urls.empty();
  return has_taken_part && v2_guard.HasAccepted() && !IsFenced(node.lessor(), node.member_id());
}

}  // namespace

void WatchForQuorum(Node& node, const Gate& gate, V2Guard& v2_guard, ClientPorts& clients) {
  if (node.replica().stopped() || gate.phase() == Gate::Phase::kServing) return;
  const bool without_quorum =
      gate.time_without_leader() >= kTimeoutsWithoutQuorum * gate.election_timeout() &&
      HasDataToServe(node, v2_guard);
  if (without_quorum && gate.phase() == Gate::Phase::kStarting) {
    const RaftDriver::State log = node.replica().state();
    KVD_LOG(
        kWarn,
        "this member finds no quorum; it serves its status and backups only. A backup lacks the entries of "
        "the log that are not known to be committed",
        {"commit-index", log.commit}, {"last-index", log.last_index});
  }
  clients.SetWithoutQuorum(without_quorum);
  node.background().PostAfter(
      kQuorumPoll, [&node, &gate, &v2_guard, &clients] { WatchForQuorum(node, gate, v2_guard, clients); });
}

}  // namespace kvd::server
