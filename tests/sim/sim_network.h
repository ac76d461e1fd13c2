// The network connection of a simulated member. Each message has a random delay, so messages can be
// reordered.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "sim_cluster.h"

namespace kvd::sim {

class SimCluster::Network final : public server::PeerNetwork {
 public:
  Network(SimCluster& cluster, size_t self) : cluster_(cluster), self_(self) {}

  void Send(std::vector<raft::Message> messages) override;
  void AddPeer(uint64_t, std::vector<std::string>) override {}
  void UpdatePeer(uint64_t, std::vector<std::string>) override {}
  void RemovePeer(uint64_t) override {}
  std::optional<base::Nanos> ActiveSince(uint64_t id) const override;
  void Ask(std::vector<std::string> urls, server::PeerRequest request, Done done) override;
  // Tells this member, after its next attempt to connect, that the process of member `stopped` has ended.
  void ReportRefusal(size_t stopped);

 private:
  // Whether the member still runs in the process that `life` identifies.
  bool Same(size_t member, uint64_t life) const {
    return cluster_.alive(member) && cluster_.members_[member].life == life;
  }
  // After the delay of the network and `more`.
  void Later(base::Task task, base::Nanos more = {});
  // Ends the run if the member sends more than any load explains. A loop would keep the run from finishing.
  void CheckForLoop(const raft::Message& message);
  void Deliver(size_t to, raft::Message message, base::Nanos more = {});
  void SendSnapshot(size_t to, raft::Message message);
  void TransferSnapshot(size_t to, server::SnapshotTransfer::Outgoing file);
  // Reports a failed transfer if the receiver's process ends before it has answered.
  void AwaitSnapshotAnswer(uint64_t id, uint64_t life, size_t to, uint64_t life_of_receiver,
                           std::shared_ptr<const bool> answered);

  SimCluster& cluster_;
  const size_t self_;
  base::Nanos counted_until_{0};
  uint64_t sent_ = 0;  // in the second before counted_until_
};

}  // namespace kvd::sim
