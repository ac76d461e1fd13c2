#include "server/node/integrity/fence_guard.h"

#include <algorithm>
#include <chrono>
#include <memory>
#include <utility>

#include "base/log.h"
#include "server/replica/fence.h"

namespace kvd::server {
namespace {

// Doubled after each attempt, because each one reads the databases of all members.
constexpr base::Nanos kFirstVerifyPause = std::chrono::milliseconds(500);
constexpr int kMostVerifyDoublings = 7;
// A member that starts serves after so many comparisons that could not decide and found no difference.
constexpr int kUndecidedAttempts = 3;
constexpr base::Nanos kFenceCleanupPause = std::chrono::seconds(2);

}  // namespace

FenceGuard::FenceGuard(Options options, const Cluster& members, const Lessor& lessor, ClusterAccess& cluster,
                       base::Executor& apply, base::Executor& background)
    : options_(std::move(options)),
      members_(members),
      lessor_(lessor),
      cluster_(cluster),
      apply_(apply),
      background_(background),
      background_role_(background) {}

bool FenceGuard::IsOwnFenceSet() const {
  return enabled() && IsFenced(lessor_, members_.local_id());
}

void FenceGuard::Admit(std::function<void()> serve) {
  if (!IsOwnFenceSet() && !outvoted_) {
    caught_up_ = true;
    return serve();
  }
  background_.Post([this, serve = std::move(serve)]() mutable {
    background_role_.AssertHeld();
    held_back_ = std::move(serve);
    unverified_ = true;
    caught_up_ = true;
    Check();
  });
}

void FenceGuard::Check() {
  background_role_.AssertHeld();
  if (outvoted_ || !caught_up_) return;
  ForgetRemovedMembers();
  if (verifying_) return;
  if (IsOwnFenceSet()) {
    if (Now() >= next_attempt_ && cluster_.has_leader()) Verify();
    return;
  }
  attempts_ = 0;
  disputed_ = false;
  next_attempt_ = base::Nanos(0);
  Release();
}

void FenceGuard::Verify() {
  if (attempts_ == 0) KVD_LOG(kWarn, "this member is fenced; comparing its data with those of the others");
  verifying_ = true;
  if (!options_.by_digests) return VerifyByHashes(/*again=*/false);
  options_.by_digests([this](Agreement agreement) {
    background_role_.AssertHeld();
    // HashKV does not cover leases or users, so it cannot settle a dispute about them.
    if (agreement == Agreement::kUnknown && !disputed_ && options_.by_hashes) {
      return VerifyByHashes(/*again=*/false);
    }
    OnVerified(agreement);
  });
}

// As in CorruptionCheck, hashes must show a difference twice.
void FenceGuard::VerifyByHashes(bool again) {
  options_.by_hashes([this, again](Agreement agreement) {
    if (agreement == Agreement::kMinority && !again) return VerifyByHashes(/*again=*/true);
    OnVerified(agreement);
  });
}

void FenceGuard::OnVerified(Agreement agreement) {
  background_role_.AssertHeld();
  verifying_ = false;
  next_attempt_ = Now() + kFirstVerifyPause * (1 << std::min(attempts_, kMostVerifyDoublings));
  ++attempts_;
  switch (agreement) {
    case Agreement::kMinority:
      return FenceSelf();
    case Agreement::kAgrees:
      return Unfence();
    case Agreement::kDisputed:
      disputed_ = true;
      KVD_LOG(kError, "the fence of this member stays: members have different data, and no majority agrees",
              {"serving", held_back_ == nullptr});
      return;
    case Agreement::kUnknown:
      if (attempts_ < kUndecidedAttempts || disputed_) return;
      KVD_LOG(kWarn, "ignoring the fence of this member: too few members can be compared, and none differs");
      return Release();
  }
}

void FenceGuard::Release() {
  if (held_back_ == nullptr || outvoted_) return;
  unverified_ = false;
  apply_.Post(std::exchange(held_back_, nullptr));
}

void FenceGuard::FenceSelf() {
  if (!outvoted_.exchange(true)) {
    KVD_LOG(kError,
            "the data of this member differ from those of the majority. They are kept, because a majority "
            "can be wrong too",
            {"advice", "kvctl status"});
  }
  // The fence keeps the member from serving after a restart.
  if (!IsOwnFenceSet()) cluster_.Propose(RequestField::kLeaseGrant, FenceGrantRequest(members_.local_id()));
}

void FenceGuard::Unfence() {
  background_role_.AssertHeld();
  outvoted_ = false;
  if (IsOwnFenceSet()) {
    KVD_LOG(kInfo, "this member has the data of the majority; revoking its fence");
    Revoke(members_.local_id());
  }
  Release();
}

void FenceGuard::ForgetRemovedMembers() {
  if (Now() < next_cleanup_ || !cluster_.is_leader()) return;
  next_cleanup_ = Now() + kFenceCleanupPause;
  const std::shared_ptr<const ClusterView> view = members_.View();
  for (const uint64_t id : view->removed) {
    if (IsFenced(lessor_, id)) Revoke(id);
  }
}

void FenceGuard::Revoke(uint64_t member) {
  cluster_.Propose(RequestField::kLeaseRevoke, FenceRevokeRequest(member));
}

}  // namespace kvd::server
