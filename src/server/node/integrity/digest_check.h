// Compares the running digest of this member with those of the other members, every --digest-check-interval
// (digest_recorder.h). Each member does so for itself, so the role of the leader does not matter. Members without
// digests of this version are skipped.
//
// A difference alone stops nobody. A member that differs from another one, and is not part of a majority that agrees,
// starts a full comparison (full_comparison.h). Only its result takes the member out of service (fence_guard.h).
//
// Thread-safety: Check on the background executor; stats() on any thread. Ownership: borrows everything; the
// executors must have stopped before it is destroyed.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "base/executor.h"
#include "base/mutex.h"
#include "base/thread_role.h"
#include "server/membership/cluster.h"
#include "server/node/integrity/digest_recorder.h"
#include "server/node/integrity/fence_guard.h"
#include "server/node/integrity/full_comparison.h"
#include "server/node/peers/cluster_access.h"

namespace kvd::server {

class DigestCheck {
 public:
  struct Parts {
    const Cluster& members;
    DigestRecorder& recorder;
    FullComparison& full;
    FenceGuard& fence;
    ClusterAccess& cluster;
    base::Executor& apply;
    base::Executor& background;
  };
  DigestCheck(base::Nanos interval, const Parts& parts);

  // To be called several times a second. Starts a comparison if one is due.
  void Check();

  struct Stats {
    uint64_t comparisons = 0;       // with one other member each
    uint64_t differences = 0;       // those of them that have found a difference
    uint64_t full_comparisons = 0;  // that this member has started
    // In the last round: members that were compared, those of them that differed, and members that could not be
    // compared although they may have digests.
    size_t compared_peers = 0;
    size_t differing_peers = 0;
    size_t missed_peers = 0;
    // A full comparison has confirmed the present difference, and found no majority that agrees.
    bool disputed = false;
    bool in_doubt =
        false;  // a member has differed, and the last round found no majority that agrees with this one
    uint64_t changes = 0;  // how often a difference has begun or ended
    // The wall clock when this member last agreed with every member that has digests, and there was one; 0: never.
    base::Nanos last_success{0};
  };
  Stats stats() const;

 private:
  struct Round {
    std::shared_ptr<const ClusterView> view;
    size_t asked = 0;
    size_t waiting = 0;                   // members that have not responded
    size_t skipped = 0;                   // members without digests
    std::map<uint64_t, bool> equal = {};  // by member that could be compared
    // A member that is far behind agrees with both sides of a difference. So an agreement counts for a majority only from
    // the index of the differences that earlier rounds have found.
    uint64_t counts_from = 0;
    size_t agreeing_voters = 0;  // besides this member
  };

  void Ask();
  void OnResponse(Round& round, uint64_t member, const absl::StatusOr<PeerAnswer>& response);
  void Record(uint64_t member, const StateDigest& own, const StateDigest& theirs)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void Finish(const Round& round) ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void Confirm(const Round& round) ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void OnConfirmed(Agreement agreement);
  base::Nanos Now() const { return parts_.background.clock().Monotonic(); }

  const base::Nanos interval_;
  const Parts parts_;

  base::ThreadRole background_role_;
  // By member that differs: the index at which that was first found.
  std::map<uint64_t, uint64_t> differences_ ABSL_GUARDED_BY(background_role_);
  bool asking_ ABSL_GUARDED_BY(background_role_) = false;
  base::Nanos last_round_ ABSL_GUARDED_BY(background_role_);
  // A full comparison is expensive. It is repeated at growing intervals, unless Round::equal changes.
  bool confirming_ ABSL_GUARDED_BY(background_role_) = false;
  std::map<uint64_t, bool> confirmed_for_ ABSL_GUARDED_BY(background_role_);
  base::Nanos confirm_pause_ ABSL_GUARDED_BY(background_role_){0};
  base::Nanos next_confirm_ ABSL_GUARDED_BY(background_role_){0};

  mutable base::Mutex mutex_;
  Stats stats_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::server
