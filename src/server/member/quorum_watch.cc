#include "server/member/quorum_watch.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <memory>
#include <vector>

#include "base/log.h"
#include "raft/memory_log.h"
#include "server/disk/log_membership.h"
#include "server/gate/gate.h"
#include "server/member/client_ports.h"
#include "server/member/v2_guard.h"
#include "server/node/node.h"
#include "server/node/silent_peers.h"
#include "server/replica/fence.h"
#include "server/requests/log_entry.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kQuorumPoll = std::chrono::milliseconds(50);
// A member that reaches a quorum knows a leader well before so many election timeouts have passed.
constexpr int kTimeoutsWithoutQuorum = 3;

// Whether the member's data are those of its cluster at some point in time, and the newest that it knows of.
bool HasDataToServe(const Node& node, V2Guard& v2_guard) {
  if (node.replica().applier().applied_index() < node.replica().state().commit) return false;
  const std::shared_ptr<const ClusterView> view = node.cluster().View();
  const bool has_taken_part = HasRun(view->Find(node.member_id()));
  return has_taken_part && v2_guard.HasAccepted() && !IsFenced(node.lessor(), node.member_id());
}

// While authentication is off, users and roles decide nothing.
bool ChangesPermissions(RequestField field, bool auth_enabled) {
  switch (field) {
    case RequestField::kAuthEnable:
      return true;
    case RequestField::kAuthDisable:
    case RequestField::kAuthUserAdd:
    case RequestField::kAuthUserDelete:
    case RequestField::kAuthUserChangePassword:
    case RequestField::kAuthUserGrantRole:
    case RequestField::kAuthUserRevokeRole:
    case RequestField::kAuthRoleAdd:
    case RequestField::kAuthRoleDelete:
    case RequestField::kAuthRoleGrantPermission:
    case RequestField::kAuthRoleRevokePermission:
      return auth_enabled;
    default:
      return false;
  }
}

// The member may have enforced such an entry before a crash, without having saved its commit index.
bool HasUnappliedAuthChange(const Node& node, const raft::MemoryLog& log) {
  const raft::Index applied(node.replica().applier().applied_index());
  const bool auth_enabled = node.auth().enabled();
  for (const raft::Entry& entry : EntriesBetween(log, applied, log.LastIndex())) {
    LogRequest request;
    if (entry.type == raft::EntryType::kNormal && DecodeLogEntry(entry.data.view(), &request) &&
        ChangesPermissions(request.field, auth_enabled)) {
      return true;
    }
  }
  return false;
}

void ServeWithoutQuorum(const RaftDriver::State& log, bool auth_in_doubt, ClientPorts& clients) {
  if (auth_in_doubt) {
    KVD_LOG(
        kWarn,
        "this member finds no quorum, and its log has a change of authentication, users or roles that is not "
        "known to be committed; it refuses logins, its status and backups. Start the other members, or stop "
        "this one and use --force-new-cluster or the offline `kvutl`",
        {"commit-index", log.commit}, {"last-index", log.last_index});
  } else {
    KVD_LOG(
        kWarn,
        "this member finds no quorum; it serves its status and backups only. A backup lacks the entries of "
        "the log that are not known to be committed",
        {"commit-index", log.commit}, {"last-index", log.last_index});
  }
  clients.SetAuthInDoubt(auth_in_doubt);
  clients.SetWithoutQuorum(true);
}

}  // namespace

void WatchForQuorum(Node& node, const Gate& gate, V2Guard& v2_guard, ClientPorts& clients) {
  if (node.replica().stopped() || gate.phase() == Gate::Phase::kServing) return;
  const auto again = [&node, &gate, &v2_guard, &clients] { WatchForQuorum(node, gate, v2_guard, clients); };
  const bool without_quorum =
      gate.time_without_leader() >= kTimeoutsWithoutQuorum * gate.election_timeout() &&
      HasDataToServe(node, v2_guard);
  if (!without_quorum || gate.phase() != Gate::Phase::kStarting) {
    clients.SetWithoutQuorum(without_quorum);
    node.background().PostAfter(kQuorumPoll, again);
    return;
  }
  // Only a leader changes the log, and a leader ends this phase. So the log is read once for each phase.
  node.replica().driver().WithLog([&node, &clients, again](const raft::MemoryLog& log) {
    node.background().Post([&node, &clients, again, auth_in_doubt = HasUnappliedAuthChange(node, log)] {
      if (node.replica().stopped()) return;
      ServeWithoutQuorum(node.replica().state(), auth_in_doubt, clients);
      node.background().PostAfter(kQuorumPoll, again);
    });
  });
}

}  // namespace kvd::server
