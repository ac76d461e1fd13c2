// What is wrong with this member, each problem with its next step: those of its condition (health/condition.h), and
// those of its dealings with others. `kvctl status`, the page and the metrics show them.
//
// Thread-safety: AddSource and SetDetails before the node starts; the rest on any thread. Nothing waits for the disk. Ownership:
// borrows the node, the network and the reports.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "common/health/condition.h"
#include "common/health/verdict.h"
#include "server/node/peers/peer_network.h"
#include "server/node/voter_reports.h"

namespace kvd::server {

class Node;

class Problems {
 public:
  // `code` is listed in docs/kvctl.md, and never changes. `what` continues the name of the member.
  using Add = std::function<void(const char* code, const std::string& what, const std::string& next)>;

  Problems(Node& node, PeerNetwork& network, const VoterReports& voters)
      : node_(node), network_(network), voters_(voters) {}

  // For the parts of a member outside its node.
  void AddSource(std::function<void(const Add&)> source) { sources_.push_back(std::move(source)); }
  void SetDetails(std::function<void(kvdpb::Details&)> fill) { fill_details_ = std::move(fill); }

  // As ServiceState::condition, with all its problems.
  health::Condition Condition() const;
  kvdpb::Report Own() const;
  // With the reports of the other members. `done` runs on any thread.
  void Collect(bool with_verdict, std::function<void(const kvdpb::ProblemsResponse&)> done) const;
  // The verdict on the cluster, from what this member knows without asking. It lacks the problems that other members of
  // kvd find in their own verdict.
  health::ClusterReport OwnVerdict() const;

 private:
  void OfPeers(const Add& add) const;
  void ListUnreached(kvdpb::Details& details) const;
  std::string NameOf(uint64_t member) const;

  Node& node_;
  PeerNetwork& network_;
  const VoterReports& voters_;
  std::function<void(kvdpb::Details&)> fill_details_;
  std::vector<std::function<void(const Add&)>> sources_;
};

}  // namespace kvd::server
