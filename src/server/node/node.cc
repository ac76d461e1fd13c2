#include "server/node/node.h"

#include <algorithm>
#include <cstdlib>
#include <future>

#include "base/cause.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/mutant.h"
#include "base/strings.h"
#include "server/disk/lost_log_marker.h"
#include "server/membership/member_files.h"
#include "server/node/disk_watch.h"
#include "server/node/failover/failover.h"
#include "server/node/handover/handover.h"
#include "server/node/peers/heartbeat_filter.h"
#include "server/node/peers/leader_calls.h"
#include "server/node/peers/peer_paths.h"
#include "server/node/problems.h"
#include "server/node/repair/repair.h"
#include "server/node/v2_guard.h"
#include "storage/store.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kHousekeeping = std::chrono::milliseconds(250);
// For the last writes of an orderly stop. What is missing is applied from the log at the next start.
constexpr base::Nanos kStopLimit = std::chrono::seconds(5);
// For the last entry with the time of the leases. Without it, they gain as much time as in a crash.
constexpr base::Nanos kLeaseTimeLimit = std::chrono::milliseconds(500);
// How long a former leader stays to pass on the proposals of followers that do not know the next leader yet. Only
// changes of the membership, and followers of etcd, need that.
constexpr base::Nanos kRelayTime = std::chrono::milliseconds(200);
// The log on disk is cut at least once in so many entries.
constexpr uint64_t kCheckpointEvery = 10'000;
// A watch response may be larger than a request by this much.
constexpr size_t kResponseSpareBytes = size_t{512} << 10;

raft::Config CoreConfig(const NodeOptions& options, const MemberDisk::State& state, raft::Index applied) {
  raft::Config config;
  config.id = state.member_id;
  config.election_ticks = options.election_ticks;
  config.heartbeat_ticks = 1;
  config.patience_ticks = options.patience_ticks;
  config.hard_state = state.hard;
  config.conf_state = state.conf_state;
  config.applied = applied;
  if (KVD_MUTANT("applied_twice_after_restart") && applied > state.log->FirstIndex()) --config.applied;
  config.max_message_bytes = options.limits.max_message_bytes;
  config.max_inflight_messages = options.limits.max_inflight_messages;
  config.max_uncommitted_bytes = options.limits.max_uncommitted_bytes;
  config.max_apply_bytes = options.limits.max_apply_bytes;
  return config;
}

RaftDriver::Options DriverOptions(const NodeOptions& options) {
  RaftDriver::Options driver;
  driver.tick = options.heartbeat;
  driver.request_timeout = options.RequestTimeout();
  driver.catch_up_entries = options.settings.snapshot_catchup_entries;
  driver.trim_every = options.limits.trim_every;
  driver.catch_up_time = options.settings.catch_up_time;
  driver.max_log_bytes = options.limits.max_log_bytes;
  driver.max_held_bytes = 8 * options.limits.max_pending_bytes;  // all that so many other members accept
  driver.trace = options.trace;
  if (options.settings.initial_election_tick_advance) driver.advance_ticks = options.election_ticks - 1;
  return driver;
}

}  // namespace

// Gives the parts access to the replica and the network.
class Node::Access final : public ClusterAccess {
 public:
  Access(Replica& replica, PeerNetwork& network, const Cluster& members)
      : replica_(replica), network_(network), members_(members) {}

  RaftDriver::State raft() const override { return replica_.state(); }
  bool stopped() const override { return replica_.stopped(); }
  void Propose(RequestField field, std::string_view request, std::optional<raft::Term> only_in,
               ApplyCallback done) override {
    replica_.ProposeOwn(field, request, only_in, std::move(done));
  }
  void LinearizableRead(AppliedWaiters::Callback done) override {
    replica_.LinearizableRead(std::move(done));
  }
  void Ask(std::vector<std::string> urls, PeerRequest request, PeerNetwork::Done done) override {
    network_.Ask(std::move(urls), std::move(request), std::move(done));
  }
  void AskLeader(PeerRequest request, PeerNetwork::Done done) override {
    const std::shared_ptr<const ClusterView> view = members_.View();
    const Member* leader = view->Find(replica_.driver().leader());
    if (leader == nullptr || leader->id == replica_.member_id()) {
      return done(absl::NotFoundError("no other member is known to lead"));
    }
    network_.Ask(leader->peer_urls, std::move(request), leader_calls_.Track(leader->id, std::move(done)));
    // The leader may have changed before the call was tracked.
    if (replica_.driver().leader() != leader->id) EndCallsToFormerLeaders();
  }
  void EndCallsToFormerLeaders() { leader_calls_.OnLeader(replica_.driver().leader()); }

 private:
  Replica& replica_;
  PeerNetwork& network_;
  const Cluster& members_;
  LeaderCalls leader_calls_;
};

// The callbacks that name parts which are made later are called only once the node has started.
Node::Node(NodeOptions options, NodeExecutors executors, MemberDisk& disk, MemberDisk::State state,
           std::vector<Member> members, PeerNetwork& network, Events events)
    : options_(std::move(options)),
      executors_(executors),
      events_(std::move(events)),
      network_(network),
      member_id_(state.member_id),
      cluster_id_(state.cluster_id),
      wal_(std::move(state.wal)),
      store_(std::move(state.store)),
      hashes_(*store_, executors.scans),
      snapshot_images_(*store_, executors.scans),
      auth_(options_.auth_token_ttl),
      cluster_(Cluster::Options{options_.settings.max_learners}),
      lessor_(Lessor::Options{.min_ttl_s = MinLeaseTtlSeconds(options_.ElectionTimeout()),
                              .checkpoint_interval = options_.lease_checkpoints
                                                         ? options_.limits.lease_checkpoint_interval
                                                         : base::Nanos(0),
                              .max_entry_items = ItemsInLeaseEntry(options_.settings.max_request_bytes),
                              .on_expired =
                                  [this](uint64_t term, std::vector<int64_t> ids) {
                                    leases_->RevokeExpired(raft::Term(term), std::move(ids));
                                  },
                              .on_entry =
                                  [this](uint64_t term, const LeaseEntry& entry, Lessor::Logged done) {
                                    leases_->ProposeEntry(raft::Term(term), entry, std::move(done));
                                  }},
              executors.background) {
  cluster_.SetIds(member_id_, cluster_id_);
  cluster_.SetBootstrapMembers(state.unusable.empty() ? members : disk.known_members());
  v2_guard_ = std::make_unique<V2Guard>(V2Guard::Options{.member_dir = disk.options().member_dir,
                                                         .is_new = state.is_new,
                                                         .joins = state.is_new && state.log->LastIndex() == 0,
                                                         .may_drop = disk.options().may_drop_v2_data,
                                                         .log_at_start = state.log->LastIndex()},
                                        disk.file_system(), executors.background.clock());
  hub_ = MakeHub();
  auth_.SetOnChange([this] { hub_->RecheckPermissions(); });
  store_->AddObserver(hub_->observer());
  store_->SetLeaseBinder(&lessor_.binder());
  const raft::Index log_start = state.log->FirstIndex();
  EpochKeeper::Options epoch{
      .state = state.epoch.value_or(EpochState()),
      .committed = state.hard.commit,
      .published = PublishedInLog(*state.log, raft::Index(store_->applied().index)),
      .seed = options_.seed,
      .taken_over = disk.has_etcd_files() ||
                    disk.file_system()
                        .Exists(base::JoinPath(disk.options().member_dir, file_name::kEtcdBefore))
                        .value_or(false),
      .alarm_ends = [this] { return space_->HasOutdatedAlarm(); }};
  const bool is_restored = epoch.state.blank && epoch.state.origin != 0 && log_start > 1;
  transport_ =
      std::make_unique<HeartbeatFilter>(network, cluster_, executors.consensus.clock(), options_.heartbeat);
  replica_ = MakeReplica(disk, state);
  access_ = std::make_unique<Access>(*replica_, network, cluster_);
  role_ = std::make_unique<ReadReplicaRole>(
      ReadReplicaRole::Options{.enabled = options_.settings.read_replica,
                               .apply_level = options_.apply_level,
                               .election_timeout = options_.ElectionTimeout(),
                               .on_unfit = EndWith(End::kUnfit)},
      ReadReplicaRole::Parts{cluster_, lessor_, *replica_, *access_, executors.background});
  leases_ = std::make_unique<LeaseKeeper>(
      LeaseKeeper::Options{.request_timeout = options_.RequestTimeout(),
                           .election_timeout = options_.ElectionTimeout(),
                           .applied_term = raft::Term(store_->applied().term),
                           .is_recovered = [this] { return epoch_->is_unpublished(); }},
      lessor_, *access_, executors.consensus, executors.apply, executors.background, executors.lists);
  log_trimmer_ = std::make_unique<LogTrimmer>(
      LogTrimmer::Options{
          .snapshot_point_every = options_.limits.snapshot_point_every,
          .checkpoint_every = std::min<uint64_t>(options_.settings.snapshot_count, kCheckpointEvery),
          .checkpoint_every_bytes = disk.ReserveBytes() / 2,
          .flush = [this] { space_->FlushForLog(); }},
      *replica_, *store_, executors.apply, executors.background, std::move(state.conf_state), log_start - 1);
  space_ = std::make_unique<SpaceGuard>(
      SpaceGuard::Options{.member_id = member_id_,
                          .quota_bytes = options_.settings.quota_backend_bytes,
                          .clears_alarm = options_.settings.no_space_auto_disarm,
                          .raises_alarm = !role_->enabled(),
                          .is_member = [this](uint64_t id) { return cluster_.View()->Find(id) != nullptr; },
                          .is_removed = [this](uint64_t id) { return IsIdRemoved(id); }},
      *store_, disk, alarms_, *access_, executors.background, executors.bulk,
      [this] { log_trimmer_->CheckpointSoon(); });
  version_ = std::make_unique<ClusterVersion>(options_.apply_level, cluster_, lessor_, *access_,
                                              executors.background);
  integrity_ = std::make_unique<Integrity>(options_, executors_, machine(), disk, hashes_, *access_,
                                           std::bind_front(&Node::AbandonLogSegment, this));
  snapshots_ =
      std::make_unique<SnapshotTransfer>(disk, machine(), options_.settings.max_learners, snapshot_images_,
                                         replica_->driver(), *access_, network, executors);
  epoch_ = std::make_unique<EpochKeeper>(
      std::move(epoch),
      EpochKeeper::Events{.save = [&disk](const EpochState& saved) { return disk.SaveEpoch(saved); },
                          .on_settled = [this] { own_membership_->Publish(); },
                          .on_failed = EndWith(End::kOtherEpoch)},
      EpochKeeper::Parts{.store = *store_,
                         .members = cluster_,
                         .alarms = alarms_,
                         .lessor = lessor_,
                         .cluster = *access_,
                         .background = executors_.background});
  own_membership_ = std::make_unique<OwnMembership>(
      OwnMembership::Options{
          .name = options_.name,
          .client_urls = options_.client_urls,
          .election_timeout = options_.ElectionTimeout(),
          .may_publish = [this] { return epoch_->may_publish() && !failover_->is_tentative(); }},
      OwnMembership::Events{.on_ready = [this] { OnCaughtUp(); },
                            .on_removed =
                                [this, is_restored] {
                                  // Its ID is that of an initial member, which the members that are not
                                  // restored yet may have removed.
                                  if (!is_restored || epoch_->may_publish())
                                    return events_.on_end(End::kRemoved, "");
                                  events_.on_end(End::kOtherEpoch,
                                                 "this member was restored, but the other members were not");
                                },
                            .on_failed = EndWith(End::kOtherEpoch),
                            .on_leaving = [this] { members_->departure().OnRemoved(); }},
      cluster_, network, *access_, executors.apply, executors.background);
  MakeHealthParts(disk, state);
  members_ = std::make_unique<MembershipChanges>(
      MembershipChanges::Options{.strict_reconfig_check = options_.settings.strict_reconfig_check,
                                 .auto_promote_learners = options_.auto_promote_learners,
                                 .election_timeout = options_.ElectionTimeout(),
                                 .request_timeout = options_.RequestTimeout()},
      cluster_, *replica_, network, *access_, *handover_, executors.consensus, executors.background);
  MakeFailover(disk);
  MakePeerRequests();
}

Node::~Node() = default;

NodeCore Node::core() const {
  return {options_, executors_, member_id_, cluster_id_, *store_,  cluster_,
          lessor_,  alarms_,    auth_,      *replica_,   network_, *access_};
}

void Node::MakeHealthParts(MemberDisk& disk, const MemberDisk::State& state) {
  voter_reports_ = std::make_unique<VoterReports>(core(), *epoch_);
  repair_ = std::make_unique<Repair>(core(), Repair::Parts{*integrity_, *own_membership_, *snapshots_}, disk,
                                     state.unusable);
  disk_watch_ = std::make_unique<DiskWatch>(
      core(), DiskWatch::Parts{*epoch_, *repair_}, disk, state.may_open_later,
      DiskWatch::Events{EndWith(End::kIoError), events_.on_displacement, [this] { LoadFeatures(); }});
  service_ = std::make_unique<ServiceState>(
      core(), ServiceState::Parts{*epoch_, *own_membership_, *role_, *leases_, *space_, *v2_guard_,
                                  *voter_reports_, *hub_, std::bind_front(&Node::AddFacts, this),
                                  std::bind_front(&Node::DescribeFeatures, this)});
  problems_ = std::make_unique<Problems>(
      core(), Problems::Parts{*service_, *voter_reports_, *epoch_, *integrity_, *repair_, *snapshots_});
  handover_ = std::make_unique<Handover>(core(), *service_, *voter_reports_,
                                         std::bind_front(&Node::PriorityOf, this));
}

void Node::AddFacts(health::OwnFacts& facts, bool with_details) const {
  facts.displacement = disk_watch_->displacement();
  facts.wants_repair = repair_->wanted();
  facts.is_being_repaired = repair_->running();
  facts.differs = integrity_->trust() == Trust::kDiffers;
  facts.database_is_full = space_->database_waits();
  facts.refuses_puts = space_->disk_nearly_full();
  if (!with_details) return;
  const DigestCheck::Stats digests = integrity_->stats();
  facts.damage = repair_->damage();
  facts.awaits_reads = disk_watch_->awaits_reads();
  facts.repair_obstacle = repair_->obstacle();
  facts.is_in_doubt = digests.in_doubt;
  facts.is_disputed = digests.disputed;
  facts.has_space_alarm = alarms_.IsRaised(AlarmType::kNoSpace);
  facts.disk_free = space_->disk_free();
  facts.disk_reserve = space_->disk_reserve();
  facts.free_inodes = space_->free_inodes();
  facts.inode_reserve = SpaceGuard::kInodeReserve;
  facts.database_size = space_->db_size();
  facts.quota = static_cast<uint64_t>(std::max<int64_t>(options_.settings.quota_backend_bytes, 0));
}

void Node::MakeFailover(MemberDisk& disk) {
  const auto on_end = [this](const FailoverRecord& record) {
    const bool restarts =
        PhaseOf(record) == FailoverPhase::kChosen || PhaseOf(record) == FailoverPhase::kRejoining;
    events_.on_end(restarts ? End::kFailover : End::kOtherEpoch, FailoverMessage(record));
  };
  failover_ = std::make_unique<Failover>(
      core(), Failover::Parts{*epoch_, *own_membership_, *integrity_, *repair_, *service_},
      disk.file_system(), disk.options().member_dir,
      Failover::Events{on_end, std::bind_front(&Node::OnMachineWithoutData, this)});
  problems_->AddUrgentSource(std::bind_front(&Failover::ListProblems, failover_.get()));
}

void Node::MakePeerRequests() {
  peer_requests_ = std::make_unique<PeerRequests>(
      PeerRequests::Parts{*this, cluster_, hashes_, integrity_->digests(), *members_, *snapshots_, *service_,
                          *problems_, *leases_, *version_, integrity_->can_fence()});
  AddPeerPath(peer_path::kSuccessor, [this](const PeerRequest& request, Respond respond) {
    respond(failover_->ServeNotice(request));
  });
  AddPeerPath(peer_path::kCopy, [this](const PeerRequest& request, Respond respond) {
    respond(repair_->Serve(request, service_->condition().fitness != kvdpb::Report::UNABLE));
  });
}

std::unique_ptr<WatchHub> Node::MakeHub() {
  WatchHub::Options watch;
  watch.fragment_bytes = options_.settings.max_request_bytes + kResponseSpareBytes;
  // Configurations that programs write for etcd have 0 here, which stands for the default.
  const Duration progress = options_.settings.watch_progress_notify_interval;
  watch.progress_interval =
      progress > Duration::zero() ? progress : DefaultSettings().watch_progress_notify_interval;
  watch.seed = options_.seed + 1;
  watch.max_queued_bytes = options_.limits.watch_queue_bytes;
  watch.slice_events = options_.limits.watch_slice_events;
  watch.max_backlog_bytes = options_.limits.watch_backlog_bytes;
  watch.max_previous_bytes = options_.limits.watch_previous_bytes;
  watch.memory = options_.memory;
  watch.max_watch_bytes = options_.limits.max_watch_bytes;
  watch.await_commits = [this](absl::AnyInvocable<void()> done) { replica_->TryCatchUp(std::move(done)); };
  return std::make_unique<WatchHub>(watch, *store_, *this, executors_.watch, executors_.background);
}

std::unique_ptr<Replica> Node::MakeReplica(MemberDisk& disk, MemberDisk::State& state) {
  Replica::Options options;
  options.core = CoreConfig(options_, state, raft::Index(store_->applied().index));
  options.driver = DriverOptions(options_);
  options.driver.on_tick = [this] { OnHeartbeat(); };
  options.driver.snapshot_bytes = [this] { return space_->db_size() + options_.limits.snapshot_cost_bytes; };
  options.driver.on_unreadable = [this](raft::Index index) {
    disk_watch_->Fail(base::StrCat("entry ", index, " cannot be read from the log"));
  };
  options.driver.on_lost_log = [this, &disk](raft::NodeId leader, raft::Index last_index) {
    const std::string why = LostLogMessage(member_id_, leader, last_index);
    if (absl::Status marked = WriteLostLogMarker(disk.file_system(), disk.options().member_dir, why);
        !marked.ok()) {
      KVD_LOG(kError, "cannot record that the log has lost entries; do not restart this member",
              {"error", marked});
    }
    events_.on_end(End::kLostLog, why);
  };
  options.halted = !state.unusable.empty();
  options.seed = options_.seed;
  options.settings = options_.settings;
  options.max_pending_bytes = options_.limits.max_pending_bytes;
  options.apply_level = options_.apply_level;
  Replica::Hooks hooks;
  hooks.on_state_change = [this](const RaftDriver::State& raft, bool new_leader) {
    OnStateChange(raft, new_leader);
  };
  hooks.on_applied_term = [this](raft::Term term) { leases_->OnAppliedTerm(term); };
  hooks.on_applied = [this](raft::Index index, size_t bytes) {
    integrity_->digests().Record(index);
    log_trimmer_->OnApplied(index, bytes);
    hub_->NoteCompaction();
  };
  hooks.on_stride = [this](raft::Index index) { integrity_->digests().Record(index); };
  hooks.on_mark = [this](uint64_t mark) { integrity_->digests().OnMark(mark); };
  hooks.on_user_write = std::bind_front(&Node::OnUserWrite, this);
  hooks.on_v2_entry = [this](const raft::Entry& entry) { v2_guard_->OnEntry(entry); };
  hooks.on_membership = [this] {
    failover_->OnMembership();
    own_membership_->OnMembership();
    log_trimmer_->OnMembership();
    members_->CheckSecondVoter();
  };
  hooks.on_removed = [this] { own_membership_->OnRemoved(); };
  hooks.install_snapshot = [this](const raft::Snapshot& snapshot) { return InstallSnapshot(snapshot); };
  hooks.on_log_failure = [this](const absl::Status& status) {
    const std::string why(status.message());
    base::kFailedSync.Of(status) ? events_.on_end(End::kDiskFailed, why) : disk_watch_->Fail(why);
  };
  return std::make_unique<Replica>(std::move(options),
                                   Replica::Executors{executors_.consensus, executors_.log, executors_.apply,
                                                      executors_.background, executors_.lists},
                                   machine(), *wal_, std::move(state.log), *transport_, std::move(hooks));
}

absl::Status Node::Load() {
  if (absl::Status loaded = failover_->Load(); !loaded.ok()) return loaded;
  if (absl::Status loaded = v2_guard_->Load(); !loaded.ok() || replica_->applier().halted()) return loaded;
  LoadFeatures();
  return LoadTables(machine());
}

void Node::Start() {
  executors_.apply.Post([this] {
    own_membership_->OnMembership();
    log_trimmer_->SetSnapshotPoint();
    replica_->Start();
  });
  executors_.background.Post([this] { Housekeep(); });
  integrity_->Start();
}

void Node::HandOver(base::Nanos limit) {
  service_->Withdraw();
  WithdrawFeatures();
  if (!replica_->is_leader() || replica_->stopped()) return;
  auto done = std::make_shared<std::promise<void>>();
  std::future<void> finished = done->get_future();
  handover_->Replace(member_id_, [this, done](bool ok) {
    if (!ok) return done->set_value();
    executors_.background.PostAfter(kRelayTime, [done] { done->set_value(); });
  });
  finished.wait_for(limit);
}

void Node::RecordLeaseTime() {
  auto recorded = std::make_shared<std::promise<void>>();
  const std::future<void> has_time = recorded->get_future();
  lessor_.RecordTime([recorded](bool) { recorded->set_value(); });
  has_time.wait_for(kLeaseTimeLimit);
}

void Node::Stop() {
  // No other member has become the leader, so none may have counted the time of the leases.
  RecordLeaseTime();
  integrity_->Stop();
  replica_->Stop();
  hub_->Shutdown(absl::StatusCode::kUnavailable, ErrorText(Error::kStopped));
  lessor_.Demote();
  auto done = std::make_shared<std::promise<void>>();
  std::future<void> finished = done->get_future();
  executors_.background.Post([this, done] {
    // The next start does not have to apply again what the store has flushed.
    if (store_->TryFlushAll()) log_trimmer_->Checkpoint();
    replica_->log_writer().Finish([done] { done->set_value(); });
  });
  finished.wait_for(kStopLimit);
  store_->StopWaiting();
}

void Node::AbandonLogSegment(uint64_t sequence) {
  replica_->log_writer().Abandon(sequence);
  // A log must begin before its newest marker. So the new segment needs an entry; this one has no effect.
  replica_->ProposeOwn(RequestField::kAlarm, {}, std::nullopt, [this](ApplyOutcome&& outcome) {
    if (outcome.error != Error::kOk) return;
    executors_.bulk.Post([this] {
      if (store_->TryFlush()) log_trimmer_->CheckpointSoon();
    });
  });
}

// --- The periodic checks. These two functions are the only place that orders them. ---

void Node::OnHeartbeat() {
  if (service_->Check()) handover_->YieldToFitter();
  RunChecks(CheckPoint::kHeartbeat);
  service_->UpdatePhase();
}

void Node::Housekeep() {
  if (replica_->stopped()) return;
  executors_.background.PostAfter(kHousekeeping, [this] { Housekeep(); });
  replica_->ExpireRequests();
  if (!disk_watch_->Check()) return;
  space_->Check();
  RunChecks(CheckPoint::kAfterSpace);
  hub_->NoteLags();
  repair_->Check();
  snapshots_->RemoveAbandoned();
  // The other parts would act on a state that is empty or half applied.
  if (replica_->applier().halted()) return;
  role_->Check(own_membership_->ready());
  epoch_->Check(own_membership_->ready());
  failover_->Check();
  own_membership_->Publish();
  version_->CheckMembers();
  if (!role_->enabled()) version_->CheckLeader();
  members_->PromoteLearners();
  RunChecks(CheckPoint::kAfterMembership);
  integrity_->Check();
  RunChecks(CheckPoint::kAfterIntegrity);
  members_->CheckSecondVoter();
  space_->RemoveUnusedFiles();
}

void Node::RunChecks(CheckPoint point) {
  for (const auto& [at, check] : checks_) {
    if (at == point) check();
  }
}

// --- Events. ---

void Node::OnStateChange(const RaftDriver::State& state, bool new_leader) {
  if (new_leader && !own_membership_->ready()) {
    executors_.background.Post([this] {
      if (replica_->stopped() || replica_->applier().halted() || !own_membership_->CanPublish()) return;
      // The version goes first: a voter that joins a cluster without a version could not start, and the
      // cluster might need its vote.
      version_->CheckMembers();
      epoch_->Check(/*ready=*/false);
      failover_->Check();
      own_membership_->Publish();
    });
  }
  leases_->OnStateChange(state);
  if (new_leader) access_->EndCallsToFormerLeaders();
}

bool Node::InstallSnapshot(const raft::Snapshot& snapshot) {
  v2_guard_->OnSnapshot(snapshot.data.view());
  const bool repairs = repair_->wanted();
  const absl::Status installed =
      snapshots_->Install(snapshot, /*keep=*/repairs || integrity_->trust() >= Trust::kInDoubt);
  if (!installed.ok()) {
    disk_watch_->Fail(std::string(installed.message()));
    return false;
  }
  failover_->OnMembership();
  own_membership_->OnSnapshot();
  repair_->OnInstalled(snapshot.meta.index, repairs);
  integrity_->OnSnapshot();
  lessor_.AskForTime();
  return true;
}

void Node::OnCaughtUp() {
  if (absl::Status v2 = v2_guard_->CheckCaughtUp(*cluster_.View()); !v2.ok())
    return events_.on_end(End::kUnfit, std::string(v2.message()));
  lessor_.AskForTime();
  integrity_->Admit([this] {
    space_->OnCaughtUp([this] {
      if (replica_->stopped()) return;
      service_->OnReady();
      events_.on_ready();
    });
  });
}

std::function<void(std::string)> Node::EndWith(End cause) const {
  return std::bind_front(events_.on_end, cause);
}

std::string Node::GreetingFor(uint64_t peer) {
  return epoch_->GreetingFor(peer) + role_->GreetingFor(peer);
}

absl::Status Node::OnGreeting(uint64_t peer, std::string_view greeting) {
  const absl::Status related = epoch_->OnGreeting(peer, greeting);
  return related.ok() ? role_->OnGreeting(peer, greeting) : related;
}

void Node::OnRemoved(uint64_t by) {
  executors_.background.Post([this, by] { own_membership_->OnToldRemoved(by); });
}

void Node::OnClusterMismatch(uint64_t by) {
  executors_.background.Post([this, by] { own_membership_->OnClusterMismatch(by); });
}

}  // namespace kvd::server
