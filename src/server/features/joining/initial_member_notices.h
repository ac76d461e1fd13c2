// Tells the members of --initial-cluster that are not connected that the cluster exists. With
// --initial-cluster-state=auto they could otherwise found it again after a loss of their data (decision 27).
//
// A notice is POST kInitialMemberNoticePath with the JSON of a member: this member's peer URLs, and as "id" the ID of the
// cluster that its --initial-cluster would found.
//
// Thread-safety: background executor. Ownership: borrows the parts, which must outlive the requests under way.
#pragma once

#include <atomic>
#include <memory>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "base/executor.h"
#include "base/thread_role.h"
#include "server/membership/cluster.h"
#include "server/membership/initial_members.h"
#include "server/node/peers/peer_network.h"

namespace kvd::server {

class InitialMemberNotices {
 public:
  // Sends nothing if `initial_members` is empty.
  InitialMemberNotices(InitialMemberList initial_members, const Cluster& cluster, PeerNetwork& network,
                       base::Executor& background);

  // To be called several times a second. Also logs a warning when the initial members are no majority of the members.
  void Send();
  // Sends one notice to a machine without data, whose settings may name none of the present members. Any thread.
  void SendTo(const std::string& url);

 private:
  void SendOne(const ClusterView& view, const std::vector<std::string>& urls, PeerNetwork::Done done);
  void WarnOfUnlisted(const ClusterView& view) ABSL_EXCLUSIVE_LOCKS_REQUIRED(role_);

  const InitialMemberList initial_members_;
  const Cluster& cluster_;
  PeerNetwork& network_;
  base::Executor& background_;
  // For each initial member: a notice is under way. Shared with the network's thread.
  const std::shared_ptr<std::vector<std::atomic<bool>>> sending_;

  base::ThreadRole role_;
  base::Nanos next_ ABSL_GUARDED_BY(role_){0};
  bool warned_ ABSL_GUARDED_BY(role_) = false;
};

}  // namespace kvd::server
