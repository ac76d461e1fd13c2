// Gathers the facts about this member, and acts on its condition (health/condition.h, decision 41). A member that cannot
// do its work goes out of service: it hands the leadership over, campaigns last, and ends its clients' streams. It keeps
// voting and appending.
//
// It compares itself with the other voters (voter_reports.h) once in an election timeout, and more often while
// something is wrong. Nothing here uses the disk, or an executor that does.
//
// Thread-safety: Check and UpdatePhase on the consensus executor; the rest on any thread. Ownership: borrows
// everything; the executors must have stopped before it is destroyed.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <vector>

#include "absl/functional/function_ref.h"
#include "base/clock.h"
#include "base/executor.h"
#include "base/mutex.h"
#include "common/formats/service_phase.h"
#include "server/node/node_core.h"
#include "server/node/voter_reports.h"

namespace kvdpb {
class Details;
class Report;
}  // namespace kvdpb

namespace kvd::health {
struct Condition;
struct OwnFacts;
}  // namespace kvd::health

namespace kvd::server {

class EpochKeeper;
class LeaseKeeper;
class OwnMembership;
class ReadReplicaRole;
class SpaceGuard;
class V2Guard;
class WatchHub;

class ServiceState {
 public:
  struct Parts {
    const EpochKeeper& epoch;
    const OwnMembership& own_membership;
    const ReadReplicaRole& role;
    const LeaseKeeper& leases;
    const SpaceGuard& space;
    V2Guard& v2_guard;
    VoterReports& reports;
    WatchHub& watch_hub;
    // Adds the facts about the disk and the data.
    std::function<void(health::OwnFacts&, bool with_details)> add_facts;
    // Adds what the features tell the other members.
    std::function<void(kvdpb::Details&)> add_details;
  };
  ServiceState(const NodeCore& core, Parts parts);

  // `on_change` is called when phase() or leaves_clients_to_others() has changed, and must not block.
  void Observe(std::function<void(ServicePhase)> on_change);
  // Call both at each heartbeat, in this order. Check compares this member with the other voters, and returns whether it
  // should step down.
  bool Check();
  void UpdatePhase();
  // The member has caught up after its start.
  void OnReady();
  // The member is about to stop.
  void Withdraw() { withdrawn_ = true; }

  ServicePhase phase() const { return phase_.load(std::memory_order_acquire); }
  // Whether the member is out of service, and knows a voter that serves.
  bool leaves_clients_to_others() const { return shuns_; }
  // How long this member has known no leader; 0 while it knows one.
  base::Nanos time_without_leader() const;
  // Only the texts of problems need the details.
  health::OwnFacts facts(bool with_details = false) const;
  // As of now. Its phase may be a heartbeat ahead of phase().
  health::Condition condition() const;
  // Whether the requests to this voter have failed for so long since `start` that it is no accident.
  bool KeepsFailing(const VoterReports::Voter& voter, base::Nanos start) const;
  // Whether the member may have enforced other users and roles before its start than it knows now.
  bool auth_in_doubt() const;
  // How long the log or the database has had work without finishing any.
  base::Nanos stalled_for() const;
  // Without the problems.
  kvdpb::Report Describe() const;

 private:
  using Voter = VoterReports::Voter;
  // This member has to apply what a voter had applied, by that time.
  struct Goal {
    uint64_t index = 0;
    base::Nanos until{0};
    bool missed = false;  // the goal before this one
  };
  // As in health::OwnFacts, at the last Check.
  struct alignas(8) Comparison {
    bool others_serve = false;
    bool others_work = false;
    bool is_behind = false;
    bool writes_wait = false;
    bool majority_has_space = false;
    bool misses_leader = false;
    bool renewals_wait = false;
    bool is_missed_as_leader = false;
  };

  base::Nanos database_wait() const;
  void AskVoters(bool is_urgent);
  Comparison CompareWithVoters();
  void CheckWayToLeader(Comparison& comparison);
  bool FollowGoals();
  int CountServing(absl::FunctionRef<bool(const Voter&)> counts) const;
  bool MostServing(absl::FunctionRef<bool(const Voter&)> counts) const;
  bool MajorityHasSpace() const;
  void CheckQuorum();
  void Publish();
  base::Nanos Now() const { return core_.executors.consensus.clock().Monotonic(); }

  const NodeCore core_;
  const Parts parts_;
  const base::Nanos election_;

  // Consensus executor.
  std::map<uint64_t, Goal> goals_;  // by voter
  raft::Index applied_ = 0;         // at the last Check
  base::Nanos moved_at_{0};         // when `applied_` has last changed
  base::Nanos asked_at_ = base::Nanos::min();
  uint64_t leader_ = 0;
  base::Nanos leader_since_{0};

  std::atomic<base::Nanos> apply_waits_since_{};  // 0: it does not wait
  std::atomic<bool> ready_{false};
  std::atomic<bool> withdrawn_{false};
  std::atomic<Comparison> comparison_;
  std::atomic<bool> shuns_{false};
  std::atomic<bool> without_quorum_{false};
  std::atomic<bool> unapplied_auth_{false};
  std::atomic<ServicePhase> phase_{ServicePhase::kStarting};
  base::Mutex mutex_;  // orders the changes of the phase
  std::vector<std::function<void(ServicePhase)>> observers_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::server
