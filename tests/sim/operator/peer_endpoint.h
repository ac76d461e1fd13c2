// The peer port of one simulated process, with the rules of net/peer. A member dials each peer at the URL that
// it knows, and gets that peer's messages on the stream. While there is no stream, a message travels as a
// request of its own. Cluster ID, removal and greeting are checked for each request, so only once for a stream.
//
// Thread-compatible. Tasks on the network keep the object alive; after Close they do nothing.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/file_system.h"
#include "operator/address_network.h"
#include "server/node/node.h"

namespace kvd::sim {

class PeerEndpoint final : public server::PeerNetwork, public std::enable_shared_from_this<PeerEndpoint> {
 public:
  // `fs` takes the snapshots that arrive. Borrows it until Close.
  PeerEndpoint(AddressNetwork& network, size_t machine, std::string url, base::FileSystem& fs);

  // Listens and dials. Borrows the node until Close.
  void Open(server::Node& node);
  void Close();

  void Send(std::vector<raft::Message> messages) override;
  void AddPeer(uint64_t id, std::vector<std::string> urls) override;
  void UpdatePeer(uint64_t id, std::vector<std::string> urls) override;
  void RemovePeer(uint64_t id) override;
  std::optional<base::Nanos> ActiveSince(uint64_t id) const override;
  void Ask(std::vector<std::string> urls, server::PeerRequest request, Done done) override;

 private:
  using Pointer = std::shared_ptr<PeerEndpoint>;
  struct Peer {
    std::string url;
    bool is_remote = false;  // not in the membership, but it has sent a request
    Pointer reader;          // the process that has dialed this one, and gets its messages
    Pointer writer;          // the process that this one has dialed
    base::Nanos active_since{0};
  };

  bool IsConnectedTo(const Pointer& other) const;
  void DialAll();
  void Dial(uint64_t id);
  // Sends a request to the URL of a peer. Returns the process that has accepted it, or null.
  Pointer Reach(uint64_t id, bool dials = false);
  void Deliver(PeerEndpoint& to, raft::Message message);
  void CheckEpochs(const PeerEndpoint& to) const;
  void SendSnapshot(raft::Message message);
  void TransferSnapshot(server::SnapshotTransfer::Outgoing snapshot);

  AddressNetwork& network_;
  const size_t machine_;
  const std::string url_;
  base::FileSystem& fs_;
  server::Node* node_ = nullptr;  // null unless it is open
  std::shared_ptr<void> listening_;
  std::map<uint64_t, Peer> peers_;
};

}  // namespace kvd::sim
