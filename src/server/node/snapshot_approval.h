// Decides whether the data of this member may go to another member as a snapshot. Wrong data that were copied would get a
// second vote, and could outvote the correct members (docs/decisions/0028-digests-and-scrub.md).
//
// This member compares its digests with those of the connected voters, except the receiver. It refuses if no more of
// them agree than differ, itself included. It does not refuse if these voters are no quorum, because the cluster may then
// need the receiver for every write.
//
// Thread-safety: thread-safe. Ownership: borrows everything; the executors must have stopped before it is destroyed.
#pragma once

#include <cstdint>
#include <memory>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/executor.h"
#include "raft/types.h"
#include "server/membership/cluster.h"
#include "server/node/cluster_access.h"
#include "server/node/digest_recorder.h"
#include "server/node/peer_network.h"

namespace kvd::server {

class SnapshotApproval {
 public:
  struct Parts {
    const Cluster& members;
    DigestRecorder& recorder;
    const PeerNetwork& network;
    ClusterAccess& cluster;
    base::Executor& apply;
    base::Executor& background;
  };
  explicit SnapshotApproval(const Parts& parts) : parts_(parts) {}

  using Done = absl::AnyInvocable<void(absl::Status)>;
  // For an image of the store at `index`, which already exists. `done` runs on any thread, and gets kFailedPrecondition
  // for a refusal. Members without digests are skipped; each round of requests takes up to 2 seconds.
  void Request(uint64_t receiver, raft::Index index, Done done) const;

 private:
  struct Inquiry;

  void Ask(const std::shared_ptr<Inquiry>& inquiry) const;
  void OnResponse(Inquiry& inquiry, uint64_t member, const absl::StatusOr<PeerAnswer>& response) const;
  void Decide(const std::shared_ptr<Inquiry>& inquiry) const;

  const Parts parts_;
};

}  // namespace kvd::server
