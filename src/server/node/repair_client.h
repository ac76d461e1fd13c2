// The side of self-repair of the member whose database has to be replaced. It runs instead of the node. It finds
// the leader, asks for permission and for a snapshot (repair_request.h), and installs the snapshot once the leader
// has confirmed the permission again. It changes nothing on the disk before the first permission.
//
// Thread-safety: the public methods may be called from any thread. Ownership: borrows the disk and the executors,
// which must have stopped before it is destroyed.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "base/executor.h"
#include "base/thread_role.h"
#include "raft/types.h"
#include "server/disk/database_repair.h"
#include "server/membership/member.h"
#include "server/node/peer_network.h"

namespace kvd::server {

class RepairClient {
 public:
  struct Options {
    std::vector<Member> others;  // only their names and peer URLs are used; not empty
    int64_t max_learners = 1;
    int64_t failed_attempts = 0;  // of earlier processes; each doubles the pause before the next one
    // The repair ends if no leader has been able to help for this long. Nothing: it waits without a limit.
    std::optional<base::Nanos> patience = std::nullopt;
    std::string advice = {};  // for the log line about a wait
    // As PeerNetwork::Ask.
    std::function<void(std::vector<std::string> urls, PeerRequest request, PeerNetwork::Done done)> ask =
        nullptr;
    // Called once, on `control`. OK: the database is replaced. kUnavailable: the patience has ended.
    // kUnimplemented: no other member knows self-repair. kFailedPrecondition: the leader refuses for good.
    // Otherwise an error of the disk.
    std::function<void(const absl::Status&)> on_end = nullptr;
  };

  // `bulk` does the work on the disk, so that `control` can keep the permission meanwhile.
  RepairClient(Options options, DatabaseRepair& disk, base::Executor& control, base::Executor& bulk);

  void Start();
  // Whether a snapshot was asked for, and none has been accepted yet.
  bool expects_snapshot() const { return expects_snapshot_; }
  // As SnapshotTransfer::Receive. The file is one of DatabaseRepair::files().
  void Receive(raft::Message message, std::shared_ptr<const SnapshotFiles::Temporary> file,
               absl::AnyInvocable<void(absl::Status)> done);

 private:
  // What a request is for.
  enum class Step { kPermission, kSnapshot, kTransfer, kInstall };

  void StartRoundAfter(base::Nanos pause);
  void Ask(size_t at) ABSL_EXCLUSIVE_LOCKS_REQUIRED(control_role_);
  void OnAnswer(size_t at, Step asked, const absl::StatusOr<PeerAnswer>& answer);
  void OnGranted(Step asked, bool sending) ABSL_EXCLUSIVE_LOCKS_REQUIRED(control_role_);
  void OnAllRefused() ABSL_EXCLUSIVE_LOCKS_REQUIRED(control_role_);
  void LearnMembers(const std::string& json) ABSL_EXCLUSIVE_LOCKS_REQUIRED(control_role_);
  absl::Status Build(const raft::Message& message, const std::string& path);

  const Options options_;
  DatabaseRepair& disk_;
  base::Executor& control_;
  base::Executor& bulk_;
  std::atomic<bool> expects_snapshot_{false};

  base::ThreadRole control_role_;
  std::vector<Member> others_ ABSL_GUARDED_BY(control_role_);  // the last leader first
  Step step_ ABSL_GUARDED_BY(control_role_) = Step::kPermission;
  raft::SnapshotMeta built_ ABSL_GUARDED_BY(control_role_);  // from Step::kInstall on
  int64_t failures_ ABSL_GUARDED_BY(control_role_);
  std::string refusals_ ABSL_GUARDED_BY(control_role_);  // of this round
  size_t unable_ ABSL_GUARDED_BY(control_role_) = 0;     // members of this round without self-repair
  std::optional<base::Nanos> refused_since_ ABSL_GUARDED_BY(control_role_);
  base::Nanos next_log_ ABSL_GUARDED_BY(control_role_){0};

  base::ThreadRole bulk_role_;
  bool has_built_ ABSL_GUARDED_BY(bulk_role_) = false;
};

}  // namespace kvd::server
