// What the other voters have last said about their state (peer_path::kState). Nothing is sent unless Ask is called.
//
// Thread-safety: for the consensus executor. Ownership: borrows the node and the network; the executors must have
// stopped before it is destroyed.
#pragma once

#include <cstdint>
#include <map>

#include "base/clock.h"
#include "server/node/peers/peer_network.h"

namespace kvd::server {

class Node;

class VoterReports {
 public:
  struct Voter {
    uint64_t id = 0;
    bool asking = false;
    base::Nanos valid_until{0};  // monotonic; after it, the fields below are out of date
    uint64_t applied = 0;
    int fitness = 0;  // a kvdpb::Report::Fitness
    bool serves = false;
  };

  VoterReports(Node& node, PeerNetwork& network) : node_(node), network_(network) {}

  // Asks each voter that owes no response. A request that fails leaves the last report in place.
  void Ask();
  // By ID: all that were ever asked.
  const std::map<uint64_t, Voter>& voters() const { return voters_; }

 private:
  void OnResponse(uint64_t id, const absl::StatusOr<PeerAnswer>& response);

  Node& node_;
  PeerNetwork& network_;
  std::map<uint64_t, Voter> voters_;
};

}  // namespace kvd::server
