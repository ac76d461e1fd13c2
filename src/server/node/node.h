// A member of the cluster without its servers for clients: the replica, and the parts that keep it going.
// This is the only place that knows all of them; they know one another only through the interfaces that they
// get, except repair(), service(), handover() and problems(), which judge the whole node. The program and the
// simulation differ only in the disk, the executors and the network that they pass.
//
//   replica()         requests, log, consensus and state machine
//   members()         changes of the membership
//   leases()          expiry and renewal of leases
//   preferred_leader()      the preferred leader, and an operator's transfers
//   handover()        replaces a leader that stops, is removed or is not fit
//   duties()          the archive and the retentions, whoever leads
//   space()           quota and disk
//   limits()          limits for the keys with a prefix, and for the writes of a user
//   version()         version and apply level of the cluster
//   history()         the identity of the cluster's history
//   failover()        the change to a new history after a lost quorum
//   integrity()       whether its data can be trusted
//   repair()          replaces a damaged database
//   service()         whether the member serves clients and should lead
//   problems()        what is wrong with it
//   V2Guard           data of etcd's v2 API
//   own_membership()  this member's name and URLs, and its removal
//   role()            whether it is a read replica, and in contact with a leader
//   snapshots()       databases from and to other members
//   LogTrimmer        how much of the log is kept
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

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "base/executor.h"
#include "server/auth/auth_store.h"
#include "server/disk/member_disk.h"
#include "server/disk/snapshot_images.h"
#include "server/features/joining/initial_member_notices.h"
#include "server/features/limits/write_limits.h"
#include "server/lease/lessor.h"
#include "server/membership/cluster.h"
#include "server/node/cluster/cluster_version.h"
#include "server/node/cluster/epoch_keeper.h"
#include "server/node/cluster/membership_changes.h"
#include "server/node/cluster/own_membership.h"
#include "server/node/cluster/read_replica_role.h"
#include "server/node/integrity/hash_queue.h"
#include "server/node/integrity/integrity.h"
#include "server/node/lease_keeper.h"
#include "server/node/log_trimmer.h"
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
class SharedSettings;
class Handover;
class PreferredLeader;
class V2Guard;

class Node final : public PeerReceiver, public HeaderSource {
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
    kFailover,    // its next start takes over, or joins the member that has
    kUnfit,       // its flags or its version do not suit the cluster
  };
  // Called on one of the node's executors.
  struct Events {
    std::function<void()> on_ready;  // once: the member has caught up, and serves clients
    std::function<void(End cause, const std::string& message)> on_end;
    std::function<void(const std::string&)> on_displacement =
        nullptr;  // each change of DiskWatch::displacement
  };

  // `members`: the cluster as it is known now. The log may name others.
  Node(NodeOptions options, NodeExecutors executors, MemberDisk& disk, MemberDisk::State state,
       std::vector<Member> members, PeerNetwork& network, Events events);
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
  PreferredLeader& preferred_leader() { return *preferred_leader_; }
  const PreferredLeader& preferred_leader() const { return *preferred_leader_; }
  Handover& handover() { return *handover_; }
  SharedSettings& shared_settings() const { return *shared_settings_; }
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
  WriteLimits& limits() { return *limits_; }
  WatchHub& watch_hub() { return *hub_; }
  const WatchHub& watch_hub() const { return *hub_; }
  const Cluster& cluster() const { return cluster_; }
  const Alarms& alarms() const { return alarms_; }
  const AuthStore& auth() const { return auth_; }
  const Integrity& integrity() const { return *integrity_; }
  Trust trust() const { return integrity_->trust(); }
  Failover& failover() const { return *failover_; }
  const DiskWatch& disk_watch() const { return *disk_watch_; }
  Repair& repair() const { return *repair_; }
  ServiceState& service() const { return *service_; }
  Problems& problems() const { return *problems_; }
  // How long this member has known no leader; 0 while it knows one.
  base::Nanos time_without_leader() const;
  HashQueue& hashes() { return hashes_; }
  const HashQueue& hashes() const { return hashes_; }
  // The database has reached its quota, or the disk is nearly full.
  bool has_no_space() { return alarms().IsRaised(AlarmType::kNoSpace) || space().disk_nearly_full(); }
  // What is being sent to clients and members.
  SnapshotImages& snapshot_images() { return snapshot_images_; }
  const SnapshotImages& snapshot_images() const { return snapshot_images_; }
  const NodeOptions& options() const { return options_; }
  base::Executor& consensus() { return executors_.consensus; }
  base::Executor& apply() { return executors_.apply; }
  base::Executor& background() { return executors_.background; }
  base::Executor& bulk() { return executors_.bulk; }
  base::Executor& lists() { return executors_.lists; }

  // --- What responses say of this member. ---
  uint64_t cluster_id() const override { return cluster_id_; }
  uint64_t member_id() const override { return member_id_; }
  uint64_t term() const override { return replica_->driver().term(); }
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

 private:
  class Access;

  StateMachine machine() { return {*store_, lessor_, cluster_, alarms_, auth_}; }
  std::unique_ptr<WatchHub> MakeHub();
  std::unique_ptr<Replica> MakeReplica(MemberDisk& disk, MemberDisk::State& state);
  void MakeLeadership();
  void OnStateChange(const RaftDriver::State& state, bool new_leader);
  bool InstallSnapshot(const raft::Snapshot& snapshot);
  void OnCaughtUp();
  std::function<void(std::string)> EndWith(End cause) const;
  void Housekeep();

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
  std::unique_ptr<WriteLimits> limits_;
  std::unique_ptr<RaftTransport> transport_;
  std::unique_ptr<Replica> replica_;
  std::unique_ptr<Access> access_;
  std::unique_ptr<VoterReports> voter_reports_;
  std::unique_ptr<SharedSettings> shared_settings_;
  std::unique_ptr<Handover> handover_;
  std::unique_ptr<MembershipChanges> members_;
  std::unique_ptr<ReadReplicaRole> role_;
  std::unique_ptr<Failover> failover_;
  std::unique_ptr<JoinRequests> joins_;
  std::unique_ptr<InitialMemberNotices> initial_member_notices_;
  std::unique_ptr<LeaseKeeper> leases_;
  std::unique_ptr<LogTrimmer> log_trimmer_;
  std::unique_ptr<SpaceGuard> space_;
  std::unique_ptr<ClusterVersion> version_;
  std::unique_ptr<Integrity> integrity_;
  std::unique_ptr<PreferredLeader> preferred_leader_;
  std::unique_ptr<SnapshotTransfer> snapshots_;
  std::unique_ptr<EpochKeeper> epoch_;
  std::unique_ptr<OwnMembership> own_membership_;
  std::unique_ptr<V2Guard> v2_guard_;
  std::unique_ptr<DiskWatch> disk_watch_;
  std::unique_ptr<Repair> repair_;
  std::unique_ptr<ServiceState> service_;
  std::unique_ptr<Problems> problems_;
  std::unique_ptr<PeerRequests> peer_requests_;
};

}  // namespace kvd::server
