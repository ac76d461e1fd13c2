// Replaces the database of the running member by a copy from another voter (decision 29). The member keeps voting
// and appending meanwhile. A repair begins if the database is damaged, or if the operator asks for one.
//
// The member holds its applier, so that the copy is not older than its state. It then repeats a POST to
// peer_path::kCopy: "<cluster ID> <member ID> <word>". The first word is `send`, or `force` for a source that the
// operator has named. The later ones are `poll`. The status 202 means that the copy is under way (snapshot_transfer.h).
//
// Thread-safety: Check on the background executor, OnInstalled on the apply executor, the rest on any thread.
// Ownership: borrows everything; the executors must have stopped before it is destroyed.
#pragma once

#include <atomic>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "common/errors/error.h"
#include "server/disk/repair_record.h"
#include "server/node/node_core.h"

namespace kvd::server {

class Integrity;
class MemberDisk;
class OwnMembership;

class Repair {
 public:
  struct Parts {
    const Integrity& integrity;
    const OwnMembership& own_membership;
    SnapshotTransfer& snapshots;
  };
  // `unusable`: as in MemberDisk::State.
  Repair(const NodeCore& core, const Parts& parts, MemberDisk& disk, std::string unusable);

  // To be called several times a second.
  void Check();
  // The operator wants a copy from this voter; 0: from any. Errors: kMemberNotFound if there is no such other voter.
  Error Request(uint64_t source);
  // A snapshot has replaced the database. `was_wanted`: wanted() before that.
  void OnInstalled(raft::Index index, bool was_wanted);
  // Serves another member's request for a copy. A member that applies no entries refuses it.
  PeerAnswer Serve(const PeerRequest& request, bool applies_entries);

  // Why the database is damaged; empty: it is not.
  std::string damage() const;
  // Whether the database is damaged, or the operator has asked for a repair.
  bool wanted() const;
  // Whether a copy is under way.
  bool running() const { return running_; }
  // Why a wanted repair does not run; empty: no reason is known.
  std::string obstacle() const;
  RepairRecord record() const;

 private:
  void SavePeers();
  // The next voter to ask; 0 after it has set the obstacle.
  uint64_t NextSource() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void OnResponse(const absl::StatusOr<PeerAnswer>& response);
  void EndAttempt(std::string why) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void SetObstacle(std::string why) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool DataAreInDoubt() const;
  base::Nanos Now() const { return core_.executors.background.clock().Monotonic(); }

  const NodeCore core_;
  const Parts parts_;
  MemberDisk& disk_;
  std::vector<Member> saved_peers_;  // background executor
  std::atomic<bool> running_{false};

  mutable base::Mutex mutex_;
  std::string unusable_ ABSL_GUARDED_BY(mutex_);
  RepairRecord record_ ABSL_GUARDED_BY(mutex_);
  std::optional<uint64_t> requested_ ABSL_GUARDED_BY(mutex_);  // the source of Request
  std::string obstacle_ ABSL_GUARDED_BY(mutex_);
  uint64_t source_ ABSL_GUARDED_BY(mutex_) = 0;  // of the present or the last attempt
  bool holding_ ABSL_GUARDED_BY(mutex_) = false;
  bool asking_ ABSL_GUARDED_BY(mutex_) = false;
  base::Nanos confirmed_at_ ABSL_GUARDED_BY(mutex_){0};  // the last status 202
  base::Nanos next_attempt_ ABSL_GUARDED_BY(mutex_){0};
  base::Nanos pause_ ABSL_GUARDED_BY(mutex_){0};
  base::Nanos next_warning_ ABSL_GUARDED_BY(mutex_){0};
};

}  // namespace kvd::server
