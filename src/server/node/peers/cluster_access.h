// What the parts of a node have in common: they propose requests of the member itself, need to know who
// leads, and ask other members.
//
// Thread-safety: every method may be called from any thread; none blocks.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/node/peers/peer_network.h"
#include "server/replica/applied_waiters.h"
#include "server/replica/raft_driver.h"
#include "server/requests/apply_outcome.h"
#include "server/requests/wire_codec.h"

namespace kvd::server {

class ClusterAccess {
 public:
  virtual ~ClusterAccess() = default;
  virtual RaftDriver::State raft() const = 0;
  bool is_leader() const { return raft().role == raft::Role::kLeader; }
  bool has_leader() const { return raft().leader != raft::kNoNode; }
  // The member is shutting down: every request fails with kStopped.
  virtual bool stopped() const = 0;

  // As Replica::ProposeOwn and LinearizableRead.
  virtual void Propose(RequestField field, std::string_view request, std::optional<raft::Term> only_in,
                       ApplyCallback done) = 0;
  void Propose(RequestField field, std::string_view request) {
    Propose(field, request, std::nullopt, [](ApplyOutcome&&) {});
  }
  virtual void LinearizableRead(AppliedWaiters::Callback done) = 0;

  // As PeerNetwork::Ask.
  virtual void Ask(std::vector<std::string> urls, PeerRequest request, PeerNetwork::Done done) = 0;
  // Asks the leader, once. kNotFound if no other member is known to lead; kAborted if the leader changes.
  virtual void AskLeader(PeerRequest request, PeerNetwork::Done done) = 0;
};

}  // namespace kvd::server
