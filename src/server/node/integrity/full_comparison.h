// Compares all data of this member with those of the other members of kvd. It writes a mark into the log
// (replica/comparison_mark.h). Each member then reads its whole database as it was at that entry
// (digest_recorder.h). So the comparison needs a quorum, and its result does not depend on any earlier digest.
//
// Thread-safety: Run on the background executor; the counter on any thread. Ownership: borrows everything; the
// executors must have stopped before it is destroyed.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "base/executor.h"
#include "base/metrics.h"
#include "base/random.h"
#include "base/thread_role.h"
#include "server/membership/cluster.h"
#include "server/node/integrity/digest_recorder.h"
#include "server/node/integrity/state_digest.h"
#include "server/node/peers/cluster_access.h"

namespace kvd::server {

class FullComparison {
 public:
  using Done = std::function<void(Agreement)>;

  // `seed` differs between members, and between the starts of a member.
  FullComparison(const Cluster& members, DigestRecorder& recorder, ClusterAccess& cluster,
                 base::Executor& background, uint64_t seed);

  // Calls `done` on the background executor. Calls that overlap share one comparison.
  void Run(Done done);
  // The database was replaced: a running comparison ends without a result.
  void Abandon();
  // The number of comparisons that this member has started.
  uint64_t started() const { return started_.value(); }

 private:
  struct Round {
    uint64_t mark = 0;
    base::Nanos begun{0};
    std::vector<ComparedMember> members = {};
    size_t open = 0;  // members that may still give a digest
    std::vector<Done> callers = {};
  };
  using RoundPtr = std::shared_ptr<Round>;

  void Begin(const RoundPtr& round);
  void Poll(const RoundPtr& round, size_t at);
  void OnResponse(const RoundPtr& round, size_t at, const absl::StatusOr<PeerAnswer>& response);
  void OnStatus(const RoundPtr& round, size_t at, const DigestRecorder::Full& full);
  void Finish(Round& round, Agreement agreement) ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  base::Nanos Now() const { return background_.clock().Monotonic(); }

  const Cluster& members_;
  DigestRecorder& recorder_;
  ClusterAccess& cluster_;
  base::Executor& background_;
  base::OwnedCounter started_;

  base::ThreadRole background_role_;
  base::Random random_ ABSL_GUARDED_BY(background_role_);
  RoundPtr running_ ABSL_GUARDED_BY(background_role_);
};

}  // namespace kvd::server
