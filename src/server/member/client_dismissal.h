// The one way in which a member lets its clients go, for a stop and for its removal: it closes its ports and asks the clients
// to leave, ends their watches and other lasting streams, and lets their running calls finish
// (docs/decisions/0030-serving-through-stops-and-lost-quorums.md).
//
// Thread-safety: thread-safe. Ownership: borrows everything; the executors must have stopped before it is destroyed.
#pragma once

#include <atomic>
#include <functional>
#include <string>

#include "absl/base/thread_annotations.h"
#include "base/mutex.h"
#include "base/on_demand_executor.h"

namespace kvd::server {

class ClientPorts;
class Gate;
class Node;

class ClientDismissal {
 public:
  // Serves the node's Departure, so the node must not have started. `consensus`: the member's own executor.
  // `on_failure` gets the cause if the ports cannot be opened again after a removal that has failed.
  ClientDismissal(Node& node, const Gate& gate, ClientPorts& ports, base::Executor& consensus,
                  std::function<void(const std::string&)> on_failure);

  enum class Cause {
    kStop,
    kRemoval,  // which has taken effect
    kFailure,  // the member may have wrong data, or cannot commit: it does not wait for calls
  };
  // For good. Blocks for at most 5 seconds. Call it once, before the node stops.
  void BeforeStop(Cause cause);

 private:
  void TurnAway();
  void LetBack();

  Node& node_;
  const Gate& gate_;
  ClientPorts& ports_;
  const std::function<void(const std::string&)> on_failure_;
  std::atomic<bool> stops_{false};
  base::Mutex mutex_;  // held for each use of the ports
  bool is_away_ ABSL_GUARDED_BY(mutex_) = false;
  base::OnDemandExecutor waits_;  // the last member: its tasks use the others
};

}  // namespace kvd::server
