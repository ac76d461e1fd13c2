// This member's own place in the cluster: it publishes its name and client URLs, keeps the network's list of
// peers in line with the membership, and ends the process when the cluster does not want it any more.
//
// Thread-safety: see each method. Ownership: borrows everything; the executors must have stopped before it is
// destroyed.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "base/executor.h"
#include "base/thread_role.h"
#include "server/membership/cluster.h"
#include "server/node/peers/cluster_access.h"
#include "server/node/peers/peer_network.h"

namespace kvd::server {

class OwnMembership {
 public:
  struct Options {
    std::string name;
    std::vector<std::string> client_urls;
    base::Nanos election_timeout{0};
    std::function<bool()> may_publish = [] { return true; };
  };
  // Each is called once, on one of the node's executors.
  struct Events {
    std::function<void()> on_ready;                  // published: the member can serve clients
    std::function<void()> on_removed;                // removed, and the other members know it
    std::function<void(std::string why)> on_failed;  // the member cannot go on. May be empty.
    std::function<void()> on_leaving = [] {};        // removed; on_removed follows
  };

  OwnMembership(Options options, Events events, const Cluster& members, PeerNetwork& network,
                ClusterAccess& cluster, base::Executor& apply, base::Executor& background);

  // Any thread.
  bool ready() const { return ready_.load(std::memory_order_acquire); }
  bool is_learner() const { return is_learner_.load(std::memory_order_acquire); }

  // Whether the member still has to be published, and a leader can take the proposal. Background executor.
  bool CanPublish() const;
  // Does nothing unless CanPublish and Options::may_publish. Background executor.
  void Publish();
  // A snapshot has replaced this member's state: publishes again. Any thread.
  void OnSnapshot();
  // Apply executor, when the member starts and whenever the membership has changed.
  void OnMembership();
  // This member has applied its own removal from the cluster. Apply executor.
  void OnRemoved();
  // Member `by` says that this one was removed. Background executor.
  void OnToldRemoved(uint64_t by);
  // Another member says that it belongs to another cluster. Background executor.
  void OnClusterMismatch(uint64_t by);

 private:
  void BecomeReady();

  const Options options_;
  const Events events_;
  const Cluster& members_;
  PeerNetwork& network_;
  ClusterAccess& cluster_;
  base::Executor& apply_;
  base::Executor& background_;

  base::ThreadRole apply_role_;
  // The peers that the network has, with their URLs.
  std::map<uint64_t, std::vector<std::string>> peers_ ABSL_GUARDED_BY(apply_role_);
  bool removed_ ABSL_GUARDED_BY(apply_role_) = false;

  base::ThreadRole background_role_;
  bool publishing_ ABSL_GUARDED_BY(background_role_) = false;
  // Each snapshot starts a further attempt to publish. Only the latest one is retried.
  uint64_t attempts_ ABSL_GUARDED_BY(background_role_) = 0;
  // Members that say that they belong to another cluster.
  std::set<uint64_t> in_other_cluster_ ABSL_GUARDED_BY(background_role_);
  // Members that say that this one was removed, with the time of their latest answer.
  std::map<uint64_t, base::Nanos> told_removed_ ABSL_GUARDED_BY(background_role_);

  std::atomic<bool> ready_{false};
  std::atomic<bool> is_learner_{false};
};

}  // namespace kvd::server
