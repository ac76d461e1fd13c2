// Decides whether the data of this member may go to another member as a snapshot. A copy of wrong data is a second vote for
// them, and could outvote the correct members (docs/decisions/0028-digests-and-scrub.md has the rules).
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
#include "server/node/known_differences.h"
#include "server/node/peer_network.h"

namespace kvd::server {

class SnapshotApproval {
 public:
  struct Parts {
    const Cluster& members;
    DigestRecorder& recorder;
    KnownDifferences& differences;  // used on `background`
    const PeerNetwork& network;
    ClusterAccess& cluster;
    base::Executor& apply;
    base::Executor& background;
    base::Executor& images;
  };
  explicit SnapshotApproval(const Parts& parts) : parts_(parts) {}

  // Runs on `images`, where the last reference to an image may be dropped. Gets kFailedPrecondition for a refusal.
  using Done = absl::AnyInvocable<void(absl::Status)>;
  // Spares the work for an image that would be refused. It asks other members only if a difference is known.
  void BeforeImage(uint64_t receiver, Done done) const;
  // For an existing image of the store at `index`. Takes up to 3 seconds if a voter lags or does not respond.
  void ForImage(uint64_t receiver, raft::Index index, Done done) const;

 private:
  struct Inquiry;

  void Ask(const std::shared_ptr<Inquiry>& inquiry) const;
  void OnResponse(Inquiry& inquiry, uint64_t member, const absl::StatusOr<PeerAnswer>& response) const;
  void Decide(const std::shared_ptr<Inquiry>& inquiry) const;
  bool Differs(uint64_t member) const;
  void Finish(Done done, absl::Status status) const;
  base::Nanos Now() const { return parts_.background.clock().Monotonic(); }

  const Parts parts_;
};

}  // namespace kvd::server
