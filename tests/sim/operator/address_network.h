// The network between simulated machines. Whoever listens at a URL gets what is sent there, whichever cluster
// it belongs to.
//
// Thread-compatible. Borrows the world.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "operator/world.h"
#include "server/node/peers/peer_network.h"

namespace kvd::sim {

class PeerEndpoint;

class AddressNetwork {
 public:
  struct Response {
    server::PeerAnswer answer;
    uint64_t cluster_id = 0;
  };
  using Done = std::function<void(absl::StatusOr<Response>)>;
  struct Listener {
    size_t machine = 0;
    std::function<void(const server::PeerRequest&, Done)> serve;
    std::shared_ptr<PeerEndpoint> endpoint = nullptr;  // null while the member waits for its cluster
    // Called in that time for a Raft request, with the cluster ID and the URL of its sender.
    std::function<void(uint64_t, const std::string&)> on_raft_request = nullptr;
  };

  AddressNetwork(World& world, base::Nanos max_delay);

  World& world() { return world_; }

  // Serves the URL until the result is destroyed. REQUIRES: nobody else listens there.
  std::shared_ptr<void> Listen(const std::string& url, Listener listener);
  // Null if nobody listens there.
  const Listener* At(const std::string& url) const;

  // Runs the task after the delay of a message.
  void Later(base::Task task);
  // Sends a request from a machine. `done` is called once, later. Errors: kUnavailable.
  void Call(size_t from, const std::string& url, server::PeerRequest request, Done done);

  bool IsCut(size_t a, size_t b) const { return cut_.contains(std::minmax(a, b)); }
  // Decides whether one message between two machines is lost.
  bool Loses(size_t from, size_t to) { return IsCut(from, to) || random_.Chance(loss_); }
  void Cut(size_t a, size_t b) { cut_.insert(std::minmax(a, b)); }
  void SetLoss(double loss) { loss_ = loss; }
  void Heal();

 private:
  World& world_;
  const base::Nanos max_delay_;
  base::Random random_;
  std::map<std::string, Listener> listeners_;
  std::set<std::pair<size_t, size_t>> cut_;
  double loss_ = 0;
};

}  // namespace kvd::sim
