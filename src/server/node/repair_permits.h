// The leader's side of self-repair: it lets one member at a time replace its database, while the others are a
// healthy majority, and sends it a snapshot (repair_request.h). The member repeats its request until it is done.
//
// Thread-safety: Serve may be called from any thread. Ownership: borrows the parts; the executors must have
// stopped before it is destroyed.
#pragma once

#include <cstdint>
#include <optional>

#include "absl/base/thread_annotations.h"
#include "base/executor.h"
#include "base/thread_role.h"
#include "raft/raft_core.h"
#include "server/lease/lessor.h"
#include "server/membership/cluster.h"
#include "server/node/history_keeper.h"
#include "server/node/peer_network.h"
#include "server/node/repair_request.h"
#include "server/replica/alarms.h"
#include "server/replica/replica.h"

namespace kvd::server {

class DigestCheck;

class RepairPermits {
 public:
  struct Parts {
    const Cluster& members;
    const Alarms& alarms;
    const Lessor& lessor;
    Replica& replica;
    const PeerNetwork& network;
    base::Executor& consensus;
    const HistoryKeeper& history;
    const DigestCheck& digests;
  };
  explicit RepairPermits(const Parts& parts) : parts_(parts), consensus_role_(parts.consensus) {}

  // `respond` is called once, on any thread.
  void Serve(const PeerRequest& request, PeerReceiver::Respond respond);

 private:
  PeerAnswer Decide(const RepairRequest& request, const raft::Status& status);
  std::optional<PeerAnswer> CheckMember(const RepairRequest& request, const raft::PeerStatus* peer) const;
  // Returns the refusal if another member has the permission.
  std::optional<PeerAnswer> TakePermission(uint64_t member, const raft::Status& status)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(consensus_role_);
  bool AreOthersHealthy(uint64_t member, const raft::ConfState& membership) const;
  PeerAnswer NotLeader() const;

  const Parts parts_;
  base::ThreadRole consensus_role_;
  uint64_t holder_ ABSL_GUARDED_BY(consensus_role_) = 0;  // of the permission; 0: none
  base::Nanos held_until_ ABSL_GUARDED_BY(consensus_role_){0};
};

}  // namespace kvd::server
