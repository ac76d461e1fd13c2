// Changes of the cluster's membership: checks each, proposes it, and answers once it is applied. Only one
// change can be under way in a cluster; a second one waits for it.
//
// Thread-safety: every method may be called from any thread, except PromoteLearners. Callbacks run on the
// apply executor, on a thread of the network, or on the caller's thread for a request that is refused at
// once. Ownership: borrows everything. The replica's executors must have stopped before it is destroyed.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "base/executor.h"
#include "base/metrics.h"
#include "base/thread_role.h"
#include "common/errors/error.h"
#include "raft/raft_core.h"
#include "server/membership/cluster.h"
#include "server/node/cluster/departure.h"
#include "server/node/peers/cluster_access.h"
#include "server/node/peers/peer_network.h"
#include "server/replica/replica.h"

namespace kvd::server {

class Handover;

class MembershipChanges {
 public:
  struct Options {
    bool strict_reconfig_check = true;
    bool auto_promote_learners = false;
    base::Nanos election_timeout{0};
    base::Nanos request_timeout{0};
  };
  // `members` is the whole cluster after the change.
  using Callback = absl::AnyInvocable<void(Error, std::vector<Member> members)>;

  MembershipChanges(const Options& options, const Cluster& members, Replica& replica,
                    const PeerNetwork& network, ClusterAccess& cluster, Handover& handover,
                    base::Executor& consensus, base::Executor& background);

  // An ID for a new member with these URLs that no member has or had.
  uint64_t NewMemberId(const std::vector<std::string>& peer_urls) const;
  void Add(const Member& member, Callback done);
  // A member that runs first turns its clients away (departure.h). A leader also hands over its leadership.
  void Remove(uint64_t id, Callback done);
  void Update(uint64_t id, std::vector<std::string> peer_urls, Callback done);
  // Makes a read replica of a learner. Errors: kMemberNotFound, kMemberNotLearner, and those of
  // CheckReadReplicaSupport.
  void MakeReadReplica(uint64_t id, Callback done);
  // Makes a voter of a learner. Only the leader knows whether the learner has caught up, so others ask it.
  void Promote(uint64_t id, Callback done, std::string_view token = "");
  // The same request from another member.
  void ServePromote(const PeerRequest& request, PeerReceiver::Respond respond);

  // Lets this member work alone while a second voter has not started (replica/absent_voter.h). To be called when
  // the membership has changed, and several times a second.
  void CheckSecondVoter();

  // --auto-promote-learners: to be called several times a second, on the background executor.
  void PromoteLearners();

  // For the metrics: promotions that this member has decided as the leader; the failed ones by their error text.
  uint64_t promotions() const { return promotions_.value(); }
  const base::CounterFamily& failed_promotions() const { return failed_promotions_; }

  // The error that Remove would have now.
  Error CheckRemove(uint64_t id) const;
  Departure& departure() { return departure_; }

 private:
  struct Repetition;
  // `why` says what a learner lacks that is not ready.
  using PromoteCallback = absl::AnyInvocable<void(Error, std::string why, std::vector<Member> members)>;

  void Propose(raft::ConfChangeType type, uint64_t id, const ConfChangeContext& context, Callback done);
  void ProposeUntilDone(raft::ConfChangeType type, uint64_t id, const ConfChangeContext& context,
                        const std::shared_ptr<Repetition>& repetition);
  void AddBesideReadReplicas(const Member& member, Callback done);
  bool MayHaveClients(uint64_t id) const;
  void RemoveWithoutClients(uint64_t id, Callback done);
  void RemoveLeader(uint64_t id, base::Nanos deadline, Callback done);
  void PromoteAsLeader(uint64_t id, Callback done);
  void PromoteIfReady(uint64_t id, PromoteCallback done);

  Error Check(raft::ConfChangeType type, uint64_t id, const ConfChangeContext& context) const;
  Error CheckAdd(const Member& member) const;
  Error CheckPromote(uint64_t id) const;
  size_t ConnectedVoters(const ClusterView& view, base::Nanos time) const;
  base::Nanos Now() const { return consensus_.clock().Monotonic(); }

  const Options options_;
  const Cluster& members_;
  Replica& replica_;
  const PeerNetwork& network_;
  ClusterAccess& cluster_;
  Handover& handover_;
  base::Executor& consensus_;
  Departure departure_;
  base::Counter promotions_;
  base::CounterFamily failed_promotions_{
      "The total number of failed learner promotions (likely learner not ready) while this member is leader.",
      {"Reason"},
      {}};
  base::ThreadRole background_role_;
  base::Nanos next_promotion_ ABSL_GUARDED_BY(background_role_){0};
};

}  // namespace kvd::server
