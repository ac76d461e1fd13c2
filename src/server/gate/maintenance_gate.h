// The state of this member, which every user may see, and the operations of etcd's Maintenance service, which
// only an administrator may use.
//
// Thread-safety: thread-safe. Ownership: borrows the gate and the node.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "base/clock.h"
#include "base/durations.h"
#include "common/errors/error.h"
#include "kvdpb/care.pb.h"
#include "server/auth/auth_store.h"
#include "server/disk/snapshot_images.h"
#include "server/requests/alarm.h"
#include "server/requests/apply_outcome.h"
#include "storage/requests.h"

namespace kvdpb {
class ProblemsResponse;
}

namespace kvd::server {

class Gate;
class NodeWithFeatures;

struct MemberStatus {
  uint64_t leader = 0;  // 0: none
  uint64_t term = 0;
  uint64_t commit_index = 0;
  uint64_t applied_index = 0;
  uint64_t epoch = 0;  // 0: not known yet
  bool is_learner = false;
  // Of the database.
  uint64_t size_bytes = 0;
  uint64_t max_size_bytes = 0;
  std::vector<Alarm> alarms;  // of the whole cluster
  // As in PreferredLeader (features/preferred_leader/preferred_leader.h).
  uint32_t leader_priority = 0;
  std::string_view leader_problem = {};
  base::Nanos leader_hold{0};
};

struct MemberHealth {
  bool has_leader = false;
  bool is_leader = false;
  bool is_learner = false;  // and no read replica
  bool cut_off = false;     // a read replica that reaches no leader with a quorum
  bool no_space = false;    // the NOSPACE alarm is raised, or this member's disk is nearly full
  bool corrupt = false;     // the CORRUPT alarm is raised
  // As in health::Condition. They fail checks of health or readiness, and none of liveness.
  std::string log_failure = {};
  std::string_view disk_failure = {};
  std::string_view leader_failure = {};
  bool waits_for_disk = false;
};

struct MemberRole {
  std::string_view state;     // etcd's name of the role in Raft, such as "StateLeader"
  uint64_t leader = 0;        // 0: none
  base::Nanos leader_for{0};  // how long this member has known that leader
};

class MaintenanceGate {
 public:
  using HashCallback = absl::AnyInvocable<void(const storage::HashResult&)>;

  MaintenanceGate(Gate& gate, NodeWithFeatures& node) : gate_(gate), node_(node) {}

  // Needs no permission: health probes have no identity.
  MemberHealth Health() const;
  // The part of a linearizable read that needs no disk: a leader confirms that it has a quorum. Needs no permission.
  void ConfirmLeader(std::function<void(Error)> done);
  // Needs no permission, like the metrics.
  MemberRole Role() const;
  // "raft.status" of /debug/vars, with the field names of etcd. Needs no permission, like the metrics.
  std::string RaftStatusJson() const;
  // How long the syncs of the log have taken. Needs no permission, like the metrics.
  const base::Durations& LogSyncs() const;
  // Errors: those of Gate::CheckUser.
  ErrorOr<MemberStatus> Status(const Caller& caller) const;

  // As Problems::Collect, for a user.
  Error Problems(const Caller& caller, bool with_verdict,
                 std::function<void(const kvdpb::ProblemsResponse&)> done);
  // As Repair::Request, for an administrator. Returns the number of earlier repairs.
  ErrorOr<uint64_t> Repair(const Caller& caller, uint64_t source);
  // As Failover::Request, for an administrator.
  Error Failover(const Caller& caller, const kvdpb::FailoverRequest& request,
                 std::function<void(const kvdpb::FailoverResponse&)> done);

  // HashKv, HashAll and Snapshot take long, and may have to wait for one another. When the work begins,
  // `is_open` tells whether the client still waits. If it does not, or if the function returns an error,
  // `done` is not called.

  // The hash of the keys at a revision; 0: the current one. Errors: kTooManyRequests, and those of
  // Gate::CheckAdmin.
  Error HashKv(const Caller& caller, int64_t revision, absl::AnyInvocable<bool()> is_open, HashCallback done);
  // The hash of the whole database. Of the result, `hash` and `current_revision` are set.
  Error HashAll(const Caller& caller, absl::AnyInvocable<bool()> is_open, HashCallback done);
  // Gives `done` an image of what this member has applied. Returns the errors of Gate::CheckAdmin. `done` gets the
  // errors of SnapshotImages::Get.
  Error Snapshot(const Caller& caller, absl::AnyInvocable<bool()> is_open, SnapshotImages::Done done);

  // Frees the disk space of compacted data. Without an error, `done` is called at once, and the log has the result.
  // But a member that lacks space calls it with the result, because an operator's next steps are to disarm the alarm
  // and to write. `done` gets the errors of Store::HintCompaction.
  Error Defragment(const Caller& caller, absl::AnyInvocable<void(absl::Status)> done);
  // `hold`: for how long priorities do not move the leadership again; nothing if none would. Errors: kNotLeader,
  // kBadLeaderTransferee, kTimeoutLeaderTransfer, and those of Gate::CheckAdmin.
  void MoveLeader(const Caller& caller, uint64_t target,
                  absl::AnyInvocable<void(Error, std::optional<base::Nanos> hold)> done);

 private:
  Gate& gate_;
  NodeWithFeatures& node_;
};

}  // namespace kvd::server
