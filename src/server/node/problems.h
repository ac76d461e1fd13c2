// The one list of what is wrong with this member, each with its next step. `kvctl status` and the page print it.
//
// Thread-safety: AddSource before the node starts; the rest on any thread. Nothing waits for the disk. Ownership:
// borrows the node and the network.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "server/node/peers/peer_network.h"

namespace kvdpb {
class ProblemsResponse;
class Report;
}  // namespace kvdpb

namespace kvd::server {

class Node;

class Problems {
 public:
  // `code` is listed in docs/scripts.md, and never changes. `what` continues the name of the member.
  using Add = std::function<void(const char* code, const std::string& what, const std::string& next)>;

  Problems(Node& node, PeerNetwork& network) : node_(node), network_(network) {}

  // For the parts of a member outside its node.
  void AddSource(std::function<void(const Add&)> source) { sources_.push_back(std::move(source)); }
  kvdpb::Report Own() const;
  // With the reports of the other members. `done` runs on any thread.
  void Collect(std::function<void(const kvdpb::ProblemsResponse&)> done) const;

 private:
  void OfData(const Add& add) const;
  void OfDisk(const Add& add) const;
  void OfPeers(const Add& add) const;
  std::string NameOf(uint64_t member) const;

  Node& node_;
  PeerNetwork& network_;
  std::vector<std::function<void(const Add&)>> sources_;
};

}  // namespace kvd::server
