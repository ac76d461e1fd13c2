// What is wrong with this member, each problem with its next step: those of its condition (health/condition.h), and
// those of its dealings with others. `kvctl status`, the page and the metrics show them.
//
// Thread-safety: add sources and details before the node starts; the rest on any thread. Nothing waits for the disk.
// Ownership: borrows everything.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "common/health/condition.h"
#include "common/health/verdict.h"
#include "server/node/node_core.h"
#include "server/node/voter_reports.h"

namespace kvd::server {

class EpochKeeper;
class Integrity;
class Repair;
class ServiceState;

class Problems {
 public:
  // `code` is listed in docs/kvctl.md, and never changes. `what` continues the name of the member.
  using Add = std::function<void(const char* code, const std::string& what, const std::string& next)>;
  using Source = std::function<void(const Add&)>;
  struct Parts {
    const ServiceState& service;
    const VoterReports& reports;
    const EpochKeeper& epoch;
    const Integrity& integrity;
    const Repair& repair;
    SnapshotTransfer& snapshots;
  };
  Problems(const NodeCore& core, const Parts& parts) : core_(core), parts_(parts) {}

  // The problems of a source come last. Those of an urgent one come right after those of the member's condition.
  void AddSource(Source source) { sources_.push_back(std::move(source)); }
  void AddUrgentSource(Source source) { urgent_sources_.push_back(std::move(source)); }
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

  const NodeCore core_;
  const Parts parts_;
  std::function<void(kvdpb::Details&)> fill_details_;
  std::vector<Source> urgent_sources_, sources_;
};

}  // namespace kvd::server
