// The other members as a node sees them. PeerLink implements PeerNetwork with etcd's peer protocol; the
// simulation has a network of its own.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "base/clock.h"
#include "server/replica/raft_transport.h"

namespace kvd::server {

class SnapshotTransfer;

// A request to a member's peer port, and the answer.
struct PeerRequest {
  std::string method = "GET";
  std::string path;
  std::string body;
  base::Nanos timeout = std::chrono::seconds(5);
  std::string token = {};  // of the client that the request is made for; a leader of etcd checks it
  size_t max_response_bytes = size_t{4} << 20;  // of each response
  // Of further requests like this one, which follow it on its connection at once (net::HttpClient::CallAll).
  std::vector<std::string> further_bodies = {};
  bool has_certificate = false;  // of a received request: the handshake has verified the sender
};
struct PeerAnswer {
  int status = 200;  // of HTTP
  std::string body;
  std::vector<PeerAnswer> further = {};  // to the first ones of PeerRequest::further_bodies
};

// Thread-safety: every method may be called from any thread; none blocks.
class PeerNetwork : public RaftTransport {
 public:
  using Done = absl::AnyInvocable<void(absl::StatusOr<PeerAnswer>)>;

  virtual void AddPeer(uint64_t id, std::vector<std::string> urls) = 0;
  virtual void UpdatePeer(uint64_t id, std::vector<std::string> urls) = 0;
  virtual void RemovePeer(uint64_t id) = 0;
  // Whether this member has a stream at the peer's URL. A connection from the peer makes it active too.
  virtual bool HasOwnStream(uint64_t id) const { return ActiveSince(id).has_value(); }
  // Tries the URLs of one member in turn, first the one that is known to work. `done` runs on a thread of the network.
  virtual void Ask(std::vector<std::string> urls, PeerRequest request, Done done) = 0;
};

// Receives what other members send. Called on a thread of the network; must not block.
class PeerReceiver {
 public:
  using Respond = absl::AnyInvocable<void(PeerAnswer)>;

  virtual ~PeerReceiver() = default;
  virtual void OnMessages(std::vector<raft::Message> messages) = 0;
  virtual void OnUnreachable(uint64_t id) = 0;
  // The process of this member has ended. May be called often.
  virtual void OnPeerStopped(uint64_t id) = 0;
  // Member `by` says that this one has been removed from the cluster. Called again each time it says so.
  virtual void OnRemoved(uint64_t by) = 0;
  // Member `by` says that it belongs to another cluster. May be called often.
  virtual void OnClusterMismatch(uint64_t /*by*/) {}
  // What this member tells `peer` about its epoch, and whether it exchanges messages with a peer that has said
  // `greeting` (epoch_keeper.h).
  virtual std::string GreetingFor(uint64_t peer) = 0;
  virtual absl::Status OnGreeting(uint64_t peer, std::string_view greeting) = 0;
  virtual bool IsIdRemoved(uint64_t id) = 0;
  // Makes the snapshots to send, and takes those that arrive.
  virtual SnapshotTransfer& snapshots() = 0;
  // A request to the peer port, from a member or an operator (peer_requests.h).
  virtual void OnRequest(const PeerRequest& request, Respond respond) = 0;
};

}  // namespace kvd::server
