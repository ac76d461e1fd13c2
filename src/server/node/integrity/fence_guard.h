// Knows whether the data of this member differ from those of the majority, and decides what its fence means
// (replica/fence.h).
//
// A fence may be forged, out of date, or restored from a backup. So it only makes the member compare all its data
// with those of the others. If the member is in the minority, it goes out of service. If it agrees with the
// majority, it revokes the fence. A member that starts with a fence serves no client before that.
//
// Thread-safety: see each method. Ownership: borrows everything; the executors must have stopped before it is
// destroyed.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>

#include "absl/base/thread_annotations.h"
#include "base/executor.h"
#include "base/thread_role.h"
#include "server/membership/cluster.h"
#include "server/node/integrity/state_digest.h"
#include "server/node/peers/cluster_access.h"

namespace kvd::server {

class Lessor;

class FenceGuard {
 public:
  // Compares all data, and calls its argument on the background executor.
  using Compare = std::function<void(std::function<void(Agreement)>)>;
  struct Options {
    // With members of kvd. Null: digests are off.
    Compare by_digests = nullptr;
    // HashKV, which etcd has too; used if `by_digests` cannot decide. If both are null, fences are ignored.
    Compare by_hashes = nullptr;
  };
  FenceGuard(Options options, const Cluster& members, const Lessor& lessor, ClusterAccess& cluster,
             base::Executor& apply, base::Executor& background);

  // The member has applied all that was committed before its start. Calls `serve` now, or on the apply executor once
  // a fence has proved to be without cause. Any thread; called once.
  void Admit(std::function<void()> serve);
  // To be called several times a second. Background executor.
  void Check();
  // A full comparison has shown that this member is in the minority. Background executor.
  void FenceSelf();
  // One has shown that it agrees with the majority, or its database was replaced. Background executor.
  void Unfence();
  // Whether this member obeys a fence. Any thread.
  bool enabled() const { return options_.by_digests || options_.by_hashes; }
  // Whether this member is in the minority, or was before its start. Any thread.
  bool differs() const { return outvoted_ || unverified_; }

 private:
  bool IsOwnFenceSet() const;
  void Verify() ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void VerifyByHashes(bool again);
  void OnVerified(Agreement agreement);
  void Release() ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void ForgetRemovedMembers() ABSL_EXCLUSIVE_LOCKS_REQUIRED(background_role_);
  void Revoke(uint64_t member);
  base::Nanos Now() const { return background_.clock().Monotonic(); }

  const Options options_;
  const Cluster& members_;
  const Lessor& lessor_;
  ClusterAccess& cluster_;
  base::Executor& apply_;
  base::Executor& background_;
  // While a member starts, it applies old entries, and a fence may be one that has ended since.
  std::atomic<bool> caught_up_{false};
  std::atomic<bool> outvoted_{false};
  std::atomic<bool> unverified_{false};  // Admit has held `serve` back

  base::ThreadRole background_role_;
  std::function<void()> held_back_ ABSL_GUARDED_BY(background_role_);  // `serve` of Admit
  bool verifying_ ABSL_GUARDED_BY(background_role_) = false;
  int attempts_ ABSL_GUARDED_BY(background_role_) = 0;       // to verify the present fence
  bool disputed_ ABSL_GUARDED_BY(background_role_) = false;  // one of them has found a difference
  base::Nanos next_attempt_ ABSL_GUARDED_BY(background_role_){0};
  base::Nanos next_cleanup_ ABSL_GUARDED_BY(background_role_){0};
};

}  // namespace kvd::server
