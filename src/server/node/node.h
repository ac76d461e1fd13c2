// A member of the cluster without its servers for clients: the replica, and the parts that keep it going. Node makes the
// parts, passes events between them, and orders their periodic checks. No part knows Node: each gets a NodeCore, the
// parts that it uses, and callbacks. Node knows no feature either; features/node_with_features.h adds them.
//
//   replica()         requests, log, consensus and state machine
//   members()         changes of the membership
//   own_membership()  this member's name and URLs, and its removal
//   role()            whether it is a read replica, and in contact with a leader
//   version()         version and apply level of the cluster
//   epoch()           the ID of the cluster epoch
//   leases()          expiry and keep-alives of leases
//   space()           quota and disk
//   snapshots()       databases from and to other members
//   integrity()       whether its data can be trusted
//   repair()          replaces a damaged database
//   service()         whether the member serves clients and should lead
//   problems()        what is wrong with it
//   handover()        replaces a leader that stops, is removed or is not fit
//   failover()        the change to a new epoch after a lost quorum
//   DiskWatch         I/O errors, and a data directory that has moved
//   LogTrimmer        how much of the log is kept
//   V2Guard           data of etcd's v2 API
//
// Thread-safety: everything but Load, Start, HandOver and Stop may be called from any thread. Callbacks run
// on one of the node's executors and must not block. Ownership: the node owns the log and the store that it
// was given. It borrows the executors, the disk and the network, which outlive it.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "base/executor.h"
#include "server/auth/auth_store.h"
#include "server/disk/member_disk.h"
#include "server/disk/snapshot_images.h"
#include "server/lease/lessor.h"
#include "server/membership/cluster.h"
#include "server/node/cluster/cluster_version.h"
#include "server/node/cluster/epoch_keeper.h"
#include "server/node/cluster/membership_changes.h"
#include "server/node/cluster/own_membership.h"
#include "server/node/cluster/read_replica_role.h"
#include "server/node/integrity/integrity.h"
#include "server/node/lease_keeper.h"
#include "server/node/log_trimmer.h"
#include "server/node/node_core.h"
#include "server/node/node_options.h"
#include "server/node/peer_requests.h"
#include "server/node/peers/peer_network.h"
#include "server/node/service_state.h"
#include "server/node/snapshot_transfer.h"
#include "server/node/space_guard.h"
#include "server/replica/alarms.h"
#include "server/replica/replica.h"
#include "server/requests/wire_codec.h"
#include "server/watch/watch_hub.h"

namespace kvd::server {

class DiskWatch;
class Failover;
class Handover;
class Repair;
class V2Guard;

class Node : public PeerReceiver, public HeaderSource {
 public:
  // Why a member has to stop.
  enum class End {
    kRemoved,  // from the cluster, and the other members know it
    // A sync of the log has failed. The process must stop at once: nothing that the node still
    // does may reach a client or another member.
    kDiskFailed,
    kIoError,     // any other one that has not passed; the next start applies the log again
    kLostLog,     // it lacks entries that it has acknowledged, so it could vote twice in a term
    kOtherEpoch,  // its data are not those of the others' cluster
    kFailover,    // its next start recovers the cluster, or joins the recovered member
    kUnfit,       // its flags or its version do not suit the cluster
  };
  // Called on one of the node's executors.
  struct Events {
    std::function<void()> on_ready;  // once: the member has caught up, and serves clients
    std::function<void(End cause, const std::string& message)> on_end;
    std::function<void(const std::string&)> on_displacement =
        nullptr;  // each change of DiskWatch::displacement
  };

  ~Node() override;

  // Reads leases, alarms, members and users from the store. Before Start. Errors: kDataLoss.
  absl::Status Load();
  void Start();
  // For a member that stops. If it leads, hands the leadership over to another one. Blocks for at most `limit`.
  void HandOver(base::Nanos limit);
  // If this member leads, writes to the log how much time its leases have used. Blocks briefly. Stop does it too.
  void RecordLeaseTime();
  // Fails every waiting request, and writes the last state to the disk. Blocks for at most 5 seconds. The
  // caller then stops the executors, and destroys the node after that.
  void Stop();

  // The log segment with this sequence number is damaged. Tries to make it unnecessary, so that it is removed: starts
  // a new segment, and flushes the store. That needs a quorum; the caller repeats the call while the segment exists.
  void AbandonLogSegment(uint64_t sequence);

  // --- Parts. ---
  Replica& replica() { return *replica_; }
  const Replica& replica() const { return *replica_; }
  MembershipChanges& members() { return *members_; }
  const MembershipChanges& members() const { return *members_; }
  LeaseKeeper& leases() { return *leases_; }
  const LeaseKeeper& leases() const { return *leases_; }
  Handover& handover() { return *handover_; }
  SpaceGuard& space() { return *space_; }
  const SpaceGuard& space() const { return *space_; }
  const ClusterVersion& version() const { return *version_; }
  const EpochKeeper& epoch() const { return *epoch_; }
  const OwnMembership& own_membership() const { return *own_membership_; }
  const ReadReplicaRole& role() const { return *role_; }
  storage::Store& store() { return *store_; }
  const storage::Store& store() const { return *store_; }
  Lessor& lessor() { return lessor_; }
  const Lessor& lessor() const { return lessor_; }
  WatchHub& watch_hub() { return *hub_; }
  const WatchHub& watch_hub() const { return *hub_; }
  const Cluster& cluster() const { return cluster_; }
  const Alarms& alarms() const { return alarms_; }
  const AuthStore& auth() const { return auth_; }
  const Integrity& integrity() const { return *integrity_; }
  Failover& failover() const { return *failover_; }
  Repair& repair() const { return *repair_; }
  ServiceState& service() const { return *service_; }
  Problems& problems() const { return *problems_; }
  HashQueue& hashes() { return hashes_; }
  const HashQueue& hashes() const { return hashes_; }
  // What is being sent to clients and members.
  SnapshotImages& snapshot_images() { return snapshot_images_; }
  const SnapshotImages& snapshot_images() const { return snapshot_images_; }
  const NodeOptions& options() const { return options_; }
  const NodeExecutors& executors() const { return executors_; }

  // --- What responses say of this member. ---
  uint64_t cluster_id() const final { return cluster_id_; }
  uint64_t member_id() const final { return member_id_; }
  uint64_t term() const final { return replica_->driver().term(); }
  ResponseHeaderFields Header(int64_t revision) const { return {cluster_id_, member_id_, revision, term()}; }

  // --- PeerReceiver. ---
  void OnMessages(std::vector<raft::Message> messages) override {
    replica_->driver().Step(std::move(messages));
  }
  void OnUnreachable(uint64_t id) override { replica_->driver().ReportUnreachable(id); }
  void OnPeerStopped(uint64_t id) override { replica_->driver().ReportStopped(id); }
  void OnRemoved(uint64_t by) override;
  void OnClusterMismatch(uint64_t by) override;
  std::string GreetingFor(uint64_t peer) override;
  absl::Status OnGreeting(uint64_t peer, std::string_view greeting) override;
  bool IsIdRemoved(uint64_t id) override { return cluster_.View()->removed.contains(id); }
  SnapshotTransfer& snapshots() override { return *snapshots_; }
  const SnapshotTransfer& snapshots() const { return *snapshots_; }
  void OnRequest(const PeerRequest& request, Respond respond) override {
    peer_requests_->Serve(request, std::move(respond));
  }

 protected:
  // `members`: the cluster as it is known now. The log may name others.
  Node(NodeOptions options, NodeExecutors executors, MemberDisk& disk, MemberDisk::State state,
       std::vector<Member> members, PeerNetwork& network, Events events);

  // --- For the features. They attach before Load. ---
  NodeCore core() const;
  const VoterReports& voter_reports() const { return *voter_reports_; }
  // The first point is in OnHeartbeat, on the consensus executor. The others are in Housekeep, which runs four times a
  // second on the background executor. The last two are skipped while the applier is halted.
  enum class CheckPoint { kHeartbeat, kAfterSpace, kAfterMembership, kAfterIntegrity };
  void AddCheck(CheckPoint point, std::function<void()> check) {
    checks_.emplace_back(point, std::move(check));
  }
  void AddPeerPath(std::string_view path, PeerRequests::Handler handler) {
    peer_requests_->AddPath(path, std::move(handler));
  }

 private:
  // --- What the node tells and asks the features. None may block. ---
  // Reads their state from the store: in Load, and on the apply executor once a read error has passed.
  virtual void LoadFeatures() = 0;
  // The member is about to stop.
  virtual void WithdrawFeatures() = 0;
  virtual void DescribeFeatures(kvdpb::Details& details) const = 0;       // as in ServiceState::Parts
  virtual uint64_t PriorityOf(uint64_t voter) const = 0;                  // as in NextLeader
  virtual void OnUserWrite(std::string_view user, int64_t revision) = 0;  // as in Replica::Hooks
  virtual void OnMachineWithoutData(const std::string& url) = 0;          // as in Failover::Events

  class Access;

  StateMachine machine() { return {*store_, lessor_, cluster_, alarms_, auth_}; }
  std::unique_ptr<WatchHub> MakeHub();
  std::unique_ptr<Replica> MakeReplica(MemberDisk& disk, MemberDisk::State& state);
  void MakeHealthParts(MemberDisk& disk, const MemberDisk::State& state);
  void MakeFailover(MemberDisk& disk);
  void MakePeerRequests();
  void AddFacts(health::OwnFacts& facts, bool with_details) const;
  void OnStateChange(const RaftDriver::State& state, bool new_leader);
  bool InstallSnapshot(const raft::Snapshot& snapshot);
  void OnCaughtUp();
  std::function<void(std::string)> EndWith(End cause) const;
  void OnHeartbeat();
  void Housekeep();
  void RunChecks(CheckPoint point);

  const NodeOptions options_;
  const NodeExecutors executors_;
  const Events events_;
  PeerNetwork& network_;
  const uint64_t member_id_;
  const uint64_t cluster_id_;

  std::unique_ptr<wal::Wal> wal_;
  std::unique_ptr<storage::Store> store_;
  HashQueue hashes_;
  SnapshotImages snapshot_images_;
  Alarms alarms_;
  AuthStore auth_;
  Cluster cluster_;
  Lessor lessor_;
  std::unique_ptr<WatchHub> hub_;
  std::unique_ptr<RaftTransport> transport_;
  std::unique_ptr<Replica> replica_;
  std::unique_ptr<Access> access_;
  std::unique_ptr<ReadReplicaRole> role_;
  std::unique_ptr<LeaseKeeper> leases_;
  std::unique_ptr<LogTrimmer> log_trimmer_;
  std::unique_ptr<SpaceGuard> space_;
  std::unique_ptr<ClusterVersion> version_;
  std::unique_ptr<Integrity> integrity_;
  std::unique_ptr<SnapshotTransfer> snapshots_;
  std::unique_ptr<EpochKeeper> epoch_;
  std::unique_ptr<OwnMembership> own_membership_;
  std::unique_ptr<V2Guard> v2_guard_;
  std::unique_ptr<VoterReports> voter_reports_;
  std::unique_ptr<Repair> repair_;
  std::unique_ptr<DiskWatch> disk_watch_;
  std::unique_ptr<ServiceState> service_;
  std::unique_ptr<Problems> problems_;
  std::unique_ptr<Handover> handover_;
  std::unique_ptr<MembershipChanges> members_;
  std::unique_ptr<Failover> failover_;
  std::unique_ptr<PeerRequests> peer_requests_;
  std::vector<std::pair<CheckPoint, std::function<void()>>> checks_;
};

}  // namespace kvd::server
