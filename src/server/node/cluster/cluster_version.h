// The version of the cluster and its apply level: what all members have in common. The leader asks the other
// members, except read replicas, and proposes both.
//
// Thread-safety: CheckMembers and CheckLeader on the background executor; the rest on any thread.
// Ownership: borrows everything; the executor must have stopped before it is destroyed.
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "base/executor.h"
#include "base/thread_role.h"
#include "server/lease/lessor.h"
#include "server/membership/cluster.h"
#include "server/node/peers/cluster_access.h"
#include "server/node/peers/peer_network.h"

namespace kvd::server {

// The body of GET /version for clients. Other members also get the apply level.
std::string VersionJson(const ClusterView& view);

class ClusterVersion {
 public:
  // `own_level`: the newest apply level that this member has (apply_level.h).
  ClusterVersion(int own_level, const Cluster& members, const Lessor& lessor, ClusterAccess& cluster,
                 base::Executor& background);

  // On the leader: brings the version and the apply level in line with the members. Does something every 4
  // seconds.
  void CheckMembers();
  // On the other members: does the leader's work for the apply level if the leader is of another kind or
  // version and does not know the level.
  void CheckLeader();

  // The apply level that is in force.
  int apply_level() const;

  void ServeVersion(PeerReceiver::Respond respond);
  // Whether a downgrade of the cluster has been enabled.
  void ServeDowngradeEnabled(PeerReceiver::Respond respond);

 private:
  // What the members have in common.
  struct Common {
    bool all_known = true;  // every member has answered; otherwise the rest is about those that have
    Version version = ServerVersion();
    int apply_level = 0;
  };

  void AskMembers(absl::AnyInvocable<void(const Common& common)> done);
  void AskMember(const std::vector<std::string>& urls,
                 absl::AnyInvocable<void(std::optional<Version> version, int apply_level)> done);
  void ProposeVersion(const Common& common);
  void ProposeApplyLevels(const Common& common);
  base::Nanos Now() const { return background_.clock().Monotonic(); }

  const int own_level_;
  const Cluster& members_;
  const Lessor& lessor_;
  ClusterAccess& cluster_;
  base::Executor& background_;

  base::ThreadRole background_role_;
  base::Nanos next_check_ ABSL_GUARDED_BY(background_role_){0};
  base::Nanos next_leader_check_ ABSL_GUARDED_BY(background_role_){0};
  // The last leader that knows this member's apply level, and its term.
  std::pair<raft::NodeId, raft::Term> capable_leader_ ABSL_GUARDED_BY(background_role_){raft::kNoNode, 0};
};

}  // namespace kvd::server
