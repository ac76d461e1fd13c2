// Requests to the peer port of the leader. They end as soon as another member leads, because the former leader may hang.
//
// Thread-safe. Ownership: a call belongs to the network, and may outlive this object.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>

#include "absl/base/thread_annotations.h"
#include "base/mutex.h"
#include "server/node/peers/peer_network.h"

namespace kvd::server {

class LeaderCalls {
 public:
  // Returns the callback for a request to `leader`. `done` runs once: with the response, or with kAborted in
  // OnLeader. An aborted request may still take effect.
  PeerNetwork::Done Track(uint64_t leader, PeerNetwork::Done done);
  // Aborts the calls to all other members. Does nothing for raft::kNoNode, since no member could take them.
  void OnLeader(uint64_t leader);

 private:
  struct Call;

  base::Mutex mutex_;
  std::deque<std::weak_ptr<Call>> calls_ ABSL_GUARDED_BY(mutex_);  // oldest first
};

}  // namespace kvd::server
