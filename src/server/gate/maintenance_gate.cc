#include "server/gate/maintenance_gate.h"

#include <functional>
#include <string>
#include <utility>

#include "base/log.h"
#include "base/strings.h"
#include "server/features/node_with_features.h"
#include "server/gate/gate.h"
#include "server/node/problems.h"
#include "server/node/repair/repair.h"
#include "storage/store.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kDefragmentPoll = std::chrono::milliseconds(50);
constexpr int kFreedSpaceChecks = 30;
constexpr int kSweepChecks = 12'000;

void LogDefragmentation(const absl::Status& result) {
  if (result.ok()) {
    KVD_LOG(kInfo, "finished defragmenting");
  } else {
    KVD_LOG(kWarn, "the defragmentation is not finished", {"error", result});
  }
}

// A compaction returns before its sweep, and a defragmentation frees only what that has removed. Without space for a
// flush, the sweep may never end.
void DefragmentAfterSweep(Node& node, uint64_t sweeps, int checks,
                          absl::AnyInvocable<void(absl::Status)> done) {
  storage::Store& store = node.store();
  if (!store.is_sweeping() || store.sweeps() >= sweeps || checks == 0 || !node.space().CanFlush())
    return store.HintCompaction(node.executors().bulk, std::move(done));
  node.executors().background.PostAfter(kDefragmentPoll,
                                        [&node, sweeps, checks, done = std::move(done)]() mutable {
                                          DefragmentAfterSweep(node, sweeps, checks - 1, std::move(done));
                                        });
}

void StartDefragmentation(Node& node, absl::AnyInvocable<void(absl::Status)> done) {
  // The last compaction has the running pass of the sweep, or the next one.
  node.executors().background.Post([&node, done = std::move(done)]() mutable {
    DefragmentAfterSweep(node, node.store().sweeps() + 2, kSweepChecks, std::move(done));
  });
}

// Replaced files are freed in steps, so their space returns a moment after a defragmentation.
void AwaitFreedSpace(Node& node, int checks, base::Task done) {
  node.executors().background.PostAfter(kDefragmentPoll, [&node, checks, done = std::move(done)]() mutable {
    node.space().Check();
    if (checks == 0 || !node.space().disk_nearly_full()) return done();
    AwaitFreedSpace(node, checks - 1, std::move(done));
  });
}

const char* EtcdNameOf(raft::Role role) {
  return role == raft::Role::kLeader      ? "StateLeader"
         : role == raft::Role::kFollower  ? "StateFollower"
         : role == raft::Role::kCandidate ? "StateCandidate"
                                          : "StatePreCandidate";
}

}  // namespace

const base::Durations& MaintenanceGate::LogSyncs() const {
  return node_.replica().log_writer().log().stats().syncs;
}

MemberHealth MaintenanceGate::Health() const {
  MemberHealth health;
  health.cut_off = node_.role().cut_off();
  health.has_leader = node_.replica().has_leader() && !health.cut_off;
  health.is_leader = node_.replica().is_leader();
  health.is_learner = node_.own_membership().is_learner() && !node_.role().enabled();
  health.no_space = node_.space().has_no_space();
  health.corrupt =
      node_.alarms().IsRaised(AlarmType::kCorrupt) || node_.integrity().trust() == Trust::kDiffers;
  health::Condition condition = node_.service().condition();
  health.log_failure = std::move(condition.log_failure);
  health.disk_failure = condition.disk_failure;
  health.leader_failure = condition.leader_failure;
  health.waits_for_disk = condition.waits_for_disk;
  return health;
}

void MaintenanceGate::ConfirmLeader(std::function<void(Error)> done) {
  node_.replica().driver().ReadIndex([done = std::move(done)](Error error, raft::Index) { done(error); });
}

MemberRole MaintenanceGate::Role() const {
  const RaftDriver::State state = node_.replica().driver().state();
  const base::Nanos elected = node_.replica().leader_elected();
  const bool known = state.leader != raft::kNoNode && elected > base::Nanos(0);
  return {.state = EtcdNameOf(state.role),
          .leader = state.leader,
          .leader_for = known ? node_.executors().background.clock().Monotonic() - elected : base::Nanos(0)};
}

std::string MaintenanceGate::RaftStatusJson() const {
  const RaftDriver::State state = node_.replica().driver().state();
  return base::StrCat(R"({"id":")", base::HexId(node_.cluster().View()->local_id), R"(","term":)", state.term,
                      R"(,"commit":)", state.commit, R"(,"lead":")", base::HexId(state.leader),
                      R"(","raftState":")", EtcdNameOf(state.role), R"(","applied":)",
                      node_.store().applied().index, "}");
}

ErrorOr<MemberStatus> MaintenanceGate::Status(const Caller& caller) const {
  if (Error refused = gate_.CheckUser(caller); refused != Error::kOk) return refused;
  MemberStatus status;
  const RaftDriver::State raft = node_.replica().driver().state();
  status.leader = raft.leader;
  status.term = raft.term;
  status.commit_index = raft.commit;
  status.applied_index = node_.replica().applier().applied_index();
  status.epoch = node_.epoch().id();
  status.is_learner = node_.own_membership().is_learner();
  status.size_bytes = node_.store().size_bytes();
  status.max_size_bytes = node_.space().max_db_size();
  status.alarms = node_.alarms().List(AlarmType::kNone);
  if (node_.integrity().trust() == Trust::kDiffers)
    status.alarms.push_back({node_.member_id(), AlarmType::kCorrupt});
  const PreferredLeader::State leadership = node_.preferred_leader().state();
  status.leader_priority = node_.preferred_leader().priority();
  status.leader_problem = leadership.problem;
  status.leader_hold = leadership.hold;
  return status;
}

Error MaintenanceGate::Problems(const Caller& caller, bool with_verdict,
                                std::function<void(const kvdpb::ProblemsResponse&)> done) {
  if (Error refused = gate_.CheckUser(caller); refused != Error::kOk) return refused;
  const bool is_admin = gate_.CheckAdmin(caller) == Error::kOk;
  node_.problems().Collect(with_verdict, [&settings = node_.options().settings, is_admin,
                                          done = std::move(done)](kvdpb::ProblemsResponse all) {
    if (is_admin) {
      all.set_archive(settings.backup_to);
      all.set_archive_key_file(settings.backup_encryption_key_file);
    }
    done(all);
  });
  return Error::kOk;
}

ErrorOr<uint64_t> MaintenanceGate::Repair(const Caller& caller, uint64_t source) {
  if (Error refused = gate_.CheckAdmin(caller); refused != Error::kOk) return refused;
  const uint64_t repairs = node_.repair().record().repairs;
  if (Error refused = node_.repair().Request(source); refused != Error::kOk) return refused;
  return repairs;
}

Error MaintenanceGate::Failover(const Caller& caller, const kvdpb::FailoverRequest& request,
                                std::function<void(const kvdpb::FailoverResponse&)> done) {
  if (Error refused = gate_.CheckAdmin(caller); refused != Error::kOk) return refused;
  node_.failover().Request(request, std::move(done));
  return Error::kOk;
}

Error MaintenanceGate::HashKv(const Caller& caller, int64_t revision, absl::AnyInvocable<bool()> is_open,
                              HashCallback done) {
  if (Error refused = gate_.CheckAdmin(caller); refused != Error::kOk) return refused;
  const bool queued = node_.hashes().HashKv(revision, {std::move(is_open), std::move(done)});
  return queued ? Error::kOk : Error::kTooManyRequests;
}

Error MaintenanceGate::HashAll(const Caller& caller, absl::AnyInvocable<bool()> is_open, HashCallback done) {
  if (Error refused = gate_.CheckAdmin(caller); refused != Error::kOk) return refused;
  const bool queued = node_.hashes().HashAll({std::move(is_open), std::move(done)});
  return queued ? Error::kOk : Error::kTooManyRequests;
}

Error MaintenanceGate::Snapshot(const Caller& caller, absl::AnyInvocable<bool()> is_open,
                                SnapshotImages::Done done) {
  if (Error refused = gate_.CheckAdmin(caller); refused != Error::kOk) return refused;
  if (node_.integrity().trust() != Trust::kTrusted)
    KVD_LOG(kWarn, "a client takes a backup while the members have different data");
  // The image holds everything that the client may have seen on this member before its request.
  const raft::Index at_least(node_.store().applied().index);
  node_.snapshot_images().Get(at_least, SnapshotImages::For::kClient, std::move(is_open), std::move(done));
  return Error::kOk;
}

Error MaintenanceGate::Defragment(const Caller& caller, absl::AnyInvocable<void(absl::Status)> done) {
  if (Error refused = gate_.CheckAdmin(caller); refused != Error::kOk) return refused;
  if (!node_.space().has_no_space() && !node_.store().reclaim_lacks_space()) {
    StartDefragmentation(node_, LogDefragmentation);
    done(absl::OkStatus());
    return Error::kOk;
  }
  StartDefragmentation(node_, [&node = node_, done = std::move(done)](absl::Status result) mutable {
    LogDefragmentation(result);
    // The quota does not count the data that a reader keeps.
    if (absl::IsUnavailable(result) && !node.space().disk_nearly_full()) result = absl::OkStatus();
    if (!result.ok()) return done(result);
    AwaitFreedSpace(node, kFreedSpaceChecks, std::bind_front(std::move(done), result));
  });
  return Error::kOk;
}

void MaintenanceGate::MoveLeader(const Caller& caller, uint64_t target,
                                 absl::AnyInvocable<void(Error, std::optional<base::Nanos>)> done) {
  if (Error refused = gate_.CheckAdmin(caller); refused != Error::kOk) return done(refused, std::nullopt);
  node_.preferred_leader().Move(target, std::move(done));
}

}  // namespace kvd::server
