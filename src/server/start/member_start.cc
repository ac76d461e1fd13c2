#include "server/start/member_start.h"

#include <chrono>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "base/cause.h"
#include "base/file_system.h"
#include "base/io_error.h"
#include "base/log.h"
#include "base/mutant.h"
#include "server/bootstrap/founding_rules.h"
#include "server/bootstrap/member_network.h"
#include "server/bootstrap/recovery_advice.h"
#include "server/config/start_checks.h"
#include "server/disk/data_version.h"
#include "server/disk/lost_log_marker.h"
#include "server/disk/repair_record.h"
#include "server/membership/member_files.h"
#include "server/membership/peers_file.h"
#include "server/membership/renamed_data/renames.h"
#include "server/node/snapshot_checks.h"
#include "server/recovery/failover/failover_start.h"
#include "server/recovery/failover/forced_alarms.h"
#include "server/recovery/founding_check.h"
#include "server/recovery/restore/staged_directory.h"
#include "server/start/identity_check.h"
#include "server/start/initial_check.h"
#include "server/start/path_checks.h"
#include "storage/store.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

// For a response of another member: as long as etcd waits for one.
base::Nanos PeerTimeout(const Config& config) {
  return std::chrono::seconds(5) + 2 * std::chrono::milliseconds(config.election_timeout_ms);
}

// Without data, --force-new-cluster can only keep its promise for a member that founds a cluster alone.
absl::Status CheckForcedWithoutData(const Config& config) {
  const bool alone = config.initial_cluster_state != ClusterState::kExisting && !config.ShouldDiscover() &&
                     config.discovery_srv.empty() &&
                     ParseInitialCluster(config.initial_cluster).value_or(UrlsMap()).size() == 1;
  if (!alone) {
    return absl::FailedPreconditionError(
        absl::StrCat("--force-new-cluster: there are no data of a member in ", config.data_dir,
                     ". Correct --data-dir, or start without the flag to found or join a cluster"));
  }
  KVD_LOG(kWarn, "--force-new-cluster: there are no data of a member; founding an empty cluster",
          {"data-dir", config.data_dir});
  return absl::OkStatus();
}

absl::Status CheckNotBarred(const Config& config, base::FileSystem& fs, const std::vector<Member>& members,
                            const MemberDisk::State& state, const BootstrapEnvironment& environment) {
  const absl::StatusOr<bool> was_removed = fs.Exists(MemberPath(config.data_dir, file_name::kRemoved));
  if (!was_removed.ok()) return was_removed.status();
  if (*was_removed) {
    return absl::FailedPreconditionError(absl::StrCat(
        "this member was removed from its cluster, and stays out; disable its service. To join again without "
        "its data: `",
        RecoverCommand(config, {}, 0), "`"));
  }
  const absl::StatusOr<FailoverRecord> record = TryReadFailover(fs, config.MemberDir());
  if (base::CanPass(record.status())) return record.status();
  if (!record.ok()) {
    return absl::FailedPreconditionError(absl::StrCat(
        record.status().message(),
        ". If this member took over in the last failover, rename that file. If another did, join it: `",
        RecoverCommand(config, {}, 0), "`"));
  }
  if (HasShutDown(*record))
    return absl::FailedPreconditionError(
        WhyItStaysDown(config, *record, state.cluster_id, members, environment));
  const absl::StatusOr<std::optional<std::string>> marker = ReadLostLogMarker(fs, config.MemberDir());
  if (!marker.ok()) return marker.status();
  const std::optional<std::string>& message = *marker;
  if (!message) return absl::OkStatus();
  return UnlessSkipped(config, StartCheck::kLostLog,
                       absl::FailedPreconditionError(
                           absl::StrCat("an earlier run has found that ", *message, "; to join them: `",
                                        RecoverCommand(config, members, state.member_id), "`")));
}

absl::Status MemberRuns(const Config& config) {
  return absl::UnavailableError(
      absl::StrCat("a member runs on ", config.data_dir, ": another process uses this data directory"));
}

// The checks of --initial-cluster that need no other member.
absl::Status CheckFirstStart(const Config& config) {
  if (absl::Status joins = CheckReadReplicaJoins(config); !joins.ok()) return joins;
  const absl::StatusOr<UrlsMap> members = ParseInitialCluster(config.initial_cluster);
  if (config.ShouldDiscover() && config.initial_cluster_state == ClusterState::kExisting) {
    return absl::FailedPreconditionError(
        "discovery URL should not be set when joining existing initial cluster");
  }
  if (!members.ok() || config.ShouldDiscover() || !config.discovery_srv.empty()) return absl::OkStatus();
  const bool is_listed = members->contains(config.name);
  const bool only_joins =
      config.initial_cluster_state == (is_listed ? ClusterState::kExisting : ClusterState::kAuto);
  if (only_joins) return InitialMembers(config).status();
  // Only its resolver is used, so a wrong certificate must not end this check.
  const Config plain = DefaultConfig();
  const absl::StatusOr<BootstrapEnvironment> environment = SystemBootstrapEnvironment(plain);
  return environment.ok() ? StaticCluster(config, *environment).status() : environment.status();
}

}  // namespace

absl::Status CheckNoMemberRuns(const Config& config, base::FileSystem& fs) {
  for (const std::string& file : {base::JoinPath(config.WalDir(), "lock"),
                                  base::JoinPath(config.SnapDir(), file_name::kEtcdDatabase)}) {
    if (fs.Exists(file).value_or(false) && absl::IsUnavailable(fs.Lock(file).status()))
      return MemberRuns(config);
  }
  return absl::OkStatus();
}

absl::StatusOr<Config> FinishInterruptedMoves(const Config& config, base::FileSystem& fs) {
  if (absl::Status moved = FinishRenamingRemoved(fs, config.data_dir, config.wal_dir); !moved.ok())
    return moved;
  return AfterFailover(config, fs);
}

MemberStart::MemberStart(const Config& config, MemberDisk& disk, base::Clock& clock, int cancel_fd)
    : config_(config), disk_(disk), clock_(clock), cancel_fd_(cancel_fd), ports_(config) {}

MemberStart::~MemberStart() {
  for (const NewFiles& files : new_files_) files.Remove();
  for (const NewFiles& directory : new_directories_) directory.RemoveEmptyDirectories();
}

// Adds the commands that get the member back to an error about lost or damaged data.
absl::Status MemberStart::WithAdvice(const absl::Status& status) const {
  if (!absl::IsDataLoss(status)) return status;
  const std::vector<Member>& known = disk_.known_members();
  const std::vector<Member> members = PeersOrStored(disk_.file_system(), config_.MemberDir(), known);
  const char* const first =
      base::CanPass(status) ? "; the data may be intact, so check the disk and start again first" : "";
  return base::Reworded(
      status, absl::StrCat(status.message(), first,
                           HowToRecover(config_, members, 0, !known.empty(), disk_.HasBothParts())));
}

// Whether the member restarts from what its data directory holds. kDataLoss if a part of that is lost.
absl::StatusOr<bool> MemberStart::HasData() {
  const absl::Status whole =
      StagedDirectory::CheckNotUnfinished(config_.data_dir, config_.wal_dir, disk_.file_system());
  if (!whole.ok()) return whole;
  absl::StatusOr<bool> has_log = disk_.HasLog();
  if (!has_log.ok() || *has_log) return has_log;
  if (config_.force_new_cluster) {
    absl::StatusOr<bool> has_state = disk_.HasState();
    if (!has_state.ok() || *has_state) return has_state;
  }
  if (absl::Status lost = disk_.CheckLogNotLost(); !lost.ok()) return WithAdvice(lost);
  return false;
}

absl::StatusOr<const MemberDisk::State*> MemberStart::InspectOwnData() {
  const absl::StatusOr<const MemberDisk::State*> inspected = disk_.Inspect();
  if (absl::IsUnavailable(inspected.status()) && !CheckNoMemberRuns(config_, disk_.file_system()).ok()) {
    return MemberRuns(config_);
  }
  if (!inspected.ok()) return WithAdvice(inspected.status());
  const MemberDisk::State& state = **inspected;
  const std::vector<Member>& members = disk_.known_members();
  absl::Status status = CheckIdentity(config_, state.member_id, state.cluster_id, members);
  if (status.ok() && !config_.force_new_cluster) {
    status = CheckNotBarred(config_, disk_.file_system(), members, state, environment_);
  }
  if (!status.ok()) return status;
  return &state;
}

// Checks that the data are intact and those of the member's cluster, and whether the member becomes a successor.
absl::StatusOr<MemberStart::Plan> MemberStart::PlanRestart(const MemberDisk::State& state) {
  Plan plan;
  const std::vector<Member>& members = disk_.known_members();
  const absl::StatusOr<FailoverRecord> failover = ReadFailover(disk_.file_system(), config_.MemberDir());
  if (!failover.ok()) return failover.status();
  // A cancelled successor would stop the cluster that has cancelled it, also as a forced cluster.
  if (PhaseOf(*failover) == FailoverPhase::kCancelled) {
    absl::Status barred = CheckNotBarred(config_, disk_.file_system(), members, state, environment_);
    if (!barred.ok()) return barred;
    return plan;
  }
  const bool is_recovered = AwaitsFirstService(*failover);
  for (const Url& url : members.size() == 1 && !is_recovered ? config_.library.join : Urls()) {
    const absl::StatusOr<RemoteCluster> other =
        environment_.fetch_cluster({url.ToString()}, std::chrono::seconds(1));
    // Stores that began without a port have equal IDs, so only the URLs tell.
    const auto is_this = [this](const Member& member) {
      return member.peer_urls == ToStrings(config_.advertise_peer_urls);
    };
    // A recovered member has to run, to stop the members that it has superseded.
    const bool may_be_superseded =
        other.ok() && other->cluster_id == state.cluster_id &&
        std::count(failover->join_urls().begin(), failover->join_urls().end(), url.ToString()) > 0;
    if (other.ok() && !may_be_superseded && std::ranges::none_of(other->members, is_this))
      return absl::FailedPreconditionError(absl::StrCat(config_.data_dir,
                                                        " has a store of its own, which cannot join that at ",
                                                        url.ToString(), "; join with an empty directory"));
  }
  const DataVersion version = ReadDataVersion(disk_.file_system(), config_.MemberDir())
                                  .value_or(std::nullopt)
                                  .value_or(DataVersion());
  const RemoteMember own{state.cluster_id, state.member_id, version.epoch.value_or(EpochState()).id};
  absl::Status status =
      config_.force_new_cluster ? absl::OkStatus() : CheckIsNoClone(config_, own, members, environment_);
  if (status.ok() && disk_.has_etcd_files() && !config_.force_new_cluster) {
    status = UnlessSkipped(config_, StartCheck::kVersions,
                           CheckVersionsOfOthers(state.member_id, members, environment_));
  }
  if (!status.ok()) return status;

  if (!state.unusable.empty()) return plan;
  const absl::StatusOr<const storage::Store*> store = disk_.InspectStore();
  status = store.status();
  if (status.ok() && (*store)->applied().index > 0) status = CheckTables(**store, config_.max_learners);
  if (!status.ok()) return WithAdvice(status);
  status = config_.force_new_cluster ? PlanForcedEntries(state, **store) : CompareWithPeers(state, **store);
  if (!status.ok()) return status;
  // Last, so that the others have little time to elect a leader before this member runs.
  const bool is_chosen = PhaseOf(*failover) == FailoverPhase::kChosen;
  plan.is_failover = is_chosen && !failover->is_forced();
  if (config_.force_new_cluster && !is_chosen) {
    auto forced = PlanForcedStart(config_, disk_, state, **store, version, environment_);
    if (!forced.ok()) return forced.status();
    plan.forced = *std::move(forced);
    plan.committed_before_force = state.hard.commit;
  }
  if (plan.forced) return plan;
  status =
      is_recovered || config_.force_new_cluster
          ? CheckFirstStartOfRecoveredMember(config_, state.cluster_id, members.size() == 1, environment_)
          : CheckNoOtherSideServes(config_, own, SuccessionIn(**store, state.cluster_id), members,
                                   environment_);
  if (!status.ok()) return status;
  return plan;
}

absl::Status MemberStart::PlanForcedEntries(const MemberDisk::State& state, const storage::Store& store) {
  const storage::DamageProbe probe;
  absl::StatusOr<std::vector<std::string>> entries =
      PlanEndOfAlarms(config_, state.member_id, store, *state.log);
  if (probe.found()) return WithAdvice(probe.status());
  if (!entries.ok()) return entries.status();
  for (std::string& data : *entries) disk_.AddForcedEntry(std::move(data));
  return absl::OkStatus();
}

absl::Status MemberStart::CompareWithPeers(const MemberDisk::State& state,
                                           const storage::Store& store) const {
  if (!config_.features.initial_corrupt_check) return absl::OkStatus();
  const std::vector<Member>& members = disk_.known_members();
  absl::Status status = CheckAgainstPeers({state.member_id, state.cluster_id, members, credentials_.peer_tls,
                                           PeerTimeout(config_), cancel_fd_, PeerRoutes(config_)},
                                          store);
  if (!absl::IsDataLoss(status)) return status;
  return UnlessSkipped(
      config_, StartCheck::kCorruption,
      absl::DataLossError(absl::StrCat(status.message(), "; to get the data of the other members: `",
                                       RecoverCommand(config_, members, state.member_id), "`")));
}

absl::Status MemberStart::CheckPathsAndPorts() {
  if (simulation_) return simulation_->paths_and_ports;
  absl::Status status = CheckPaths(config_);
  if (status.ok()) status = ports_.ReserveForPeers();
  if (status.ok()) status = ports_.ReserveForClients();
  if (status.ok()) return status;
  // A member that is started twice finds its ports in use, which is not the cause.
  const absl::Status alone = CheckNoMemberRuns(config_, disk_.file_system());
  return alone.ok() ? status : absl::UnavailableError(absl::StrCat(alone.message(), "; ", status.message()));
}

absl::StatusOr<MemberStart::Facts> MemberStart::Inspect() {
  absl::StatusOr<Credentials> credentials = LoadCredentials(config_, clock_);
  if (!credentials.ok()) return credentials.status();
  credentials_ = *std::move(credentials);
  absl::StatusOr<BootstrapEnvironment> environment =
      simulation_ ? simulation_->environment : SystemBootstrapEnvironment(config_, cancel_fd_);
  if (!environment.ok()) return environment.status();
  environment_ = *std::move(environment);
  if (!simulation_) {
    environment_.fs = &disk_.file_system();
    environment_.check_founding = [this](uint64_t cluster, uint64_t member) {
      const absl::Status is_new = CheckArchiveBeforeFounding(config_, disk_.file_system(), cluster, member);
      return is_new.ok() ? CheckNoRenamedData(config_, disk_.file_system()) : is_new;
    };
  }

  if (!KVD_MUTANT("start_writes_before_refusal")) {
    if (absl::Status usable = CheckPathsAndPorts(); !usable.ok()) return usable;
  }

  const absl::StatusOr<bool> has_data = HasData();
  if (!has_data.ok()) return has_data.status();
  if (!*has_data) return Facts{};
  const absl::StatusOr<const MemberDisk::State*> data = InspectOwnData();
  if (!data.ok()) return data.status();
  return Facts{*data};
}

absl::Status MemberStart::CheckAlone() {
  const absl::StatusOr<bool> has_data = HasData();
  if (!has_data.ok()) return has_data.status();
  if (*has_data) {
    const absl::StatusOr<const MemberDisk::State*> state = InspectOwnData();
    return !state.ok() || (*state)->unusable.empty()
               ? state.status()
               : absl::DataLossError((*state)->unusable + "; a start gets a copy from another member");
  }
  const absl::Status forced = config_.force_new_cluster ? CheckForcedWithoutData(config_) : absl::OkStatus();
  return forced.ok() ? CheckFirstStart(config_) : forced;
}

absl::Status MemberStart::CheckStillWithoutData() {
  absl::Status whole =
      StagedDirectory::CheckNotUnfinished(config_.data_dir, config_.wal_dir, disk_.file_system());
  if (absl::IsFailedPrecondition(whole)) return whole;
  if (!disk_.HasLog().value_or(false)) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      config_.data_dir, " has got data while this member waited for its cluster; start it again"));
}

absl::StatusOr<BootstrapResult> MemberStart::FindCluster(bool has_data) {
  // A member that waits for the others of a new cluster serves its peer URLs itself.
  if (!has_data && config_.initial_cluster_state == ClusterState::kAuto) ports_.ReleaseForPeers();
  const absl::StatusOr<Config> config = ForRejoining(config_, disk_.file_system());
  if (!config.ok()) return config.status();
  // A member that waits for its cluster holds no lock, so a restore may fill its directory.
  BootstrapEnvironment watchful = environment_;
  watchful.pause = [this](Duration time) {
    const absl::Status paused = environment_.pause(time);
    return paused.ok() ? CheckStillWithoutData() : paused;
  };
  return Bootstrap(*config, has_data, watchful);
}

absl::StatusOr<MemberStart::Plan> MemberStart::Decide(const Facts& facts) {
  absl::StatusOr<Plan> plan = Plan();
  if (facts.data != nullptr) {
    plan = PlanRestart(*facts.data);
    if (!plan.ok()) return plan;
  } else if (config_.force_new_cluster) {
    if (absl::Status alone = CheckForcedWithoutData(config_); !alone.ok()) return alone;
  }
  // The search creates the empty directories.
  new_directories_.emplace_back(disk_.file_system(), config_.SnapDir());
  absl::StatusOr<BootstrapResult> how = FindCluster(facts.data != nullptr);
  if (!how.ok()) return how.status();
  if (how->mode == StartMode::kNew) {
    if (absl::Status is_new = environment_.check_founding(how->cluster_id, how->local_id); !is_new.ok())
      return is_new;
  }
  // With `auto`, the member has listened already.
  if (!simulation_ && FoundsAloneInReach(config_, *how) &&
      config_.initial_cluster_state != ClusterState::kAuto) {
    ports_.ReleaseForPeers();
    if (absl::Status is_free = CheckNotCalled(config_, *how, environment_); !is_free.ok()) return is_free;
  }
  if (absl::Status reserved = ports_.ReserveForPeers(); !reserved.ok()) return reserved;
  plan->how = *std::move(how);
  return plan;
}

absl::StatusOr<MemberDisk::State> MemberStart::OpenDisk(const Plan& plan) {
  const BootstrapResult& how = plan.how;
  switch (how.mode) {
    case StartMode::kNew:
      return disk_.Create(how.local_id, how.cluster_id, how.members);
    case StartMode::kJoin:
      return disk_.Create(how.local_id, how.cluster_id, {});
    case StartMode::kRestart:
      break;
  }
  if (plan.forced) {
    const absl::Status saved = RecordEvent(disk_.file_system(), config_.MemberDir(), *plan.forced).status();
    if (!saved.ok()) return saved;
  }
  absl::StatusOr<MemberDisk::State> state =
      OpenAfterRecovery(config_, disk_, clock_, plan.committed_before_force);
  if (!state.ok()) return WithAdvice(state.status());
  return state;
}

absl::StatusOr<MemberStart::Opened> MemberStart::Open(const Plan& plan) {
  base::FileSystem& fs = disk_.file_system();
  const bool is_new = plan.how.mode != StartMode::kRestart;
  if (is_new) {
    // The log first: without it, the rest is no member.
    for (const std::string& dir : {config_.WalDir(), config_.MemberDir()}) new_files_.emplace_back(fs, dir);
  }
  new_files_.emplace_back(fs, base::JoinPath(config_.data_dir, "fixtures"));
  if (absl::Status added = AddOwnCertificates(config_, credentials_); !added.ok()) return added;
  absl::StatusOr<MemberDisk::State> state = OpenDisk(plan);
  if (absl::IsUnavailable(state.status()) || absl::IsAlreadyExists(state.status())) {
    new_files_.clear();  // they may be those of another process
  }
  if (!state.ok()) return state.status();
  if (is_new && config_.HasClusterFile()) {
    // The running member writes this file only once it has caught up.
    std::vector<Member> members = plan.how.members;
    for (Member& member : members) member.name = member.id == plan.how.local_id ? config_.name : member.name;
    if (absl::Status saved = WritePeers(fs, config_.MemberDir(), members); !saved.ok()) return saved;
  }
  return Opened{*std::move(state), std::move(credentials_)};
}

absl::Status MemberStart::Finish(const Plan& plan) {
  new_files_.clear();
  new_directories_.clear();
  if (absl::Status held = disk_.Hold(); !held.ok()) return held;
  if (KVD_MUTANT("start_writes_before_refusal")) {
    if (absl::Status usable = CheckPathsAndPorts(); !usable.ok()) return usable;
  }
  if (absl::Status ended = DataDir(config_, *environment_.fs).EndFounding(); !ended.ok()) return ended;
  if (absl::Status removed = RemoveLostLogMarker(disk_.file_system(), config_.MemberDir()); !removed.ok())
    return removed;
  if (config_.force_new_cluster) {
    absl::Status removed = disk_.file_system().Remove(MemberPath(config_.data_dir, file_name::kRemoved));
    if (!removed.ok() && !absl::IsNotFound(removed)) return removed;
  }
  if (absl::Status finished = FinishFailover(config_, disk_.file_system(), plan.is_failover); !finished.ok())
    return finished;
  // After a restore that was killed when the data were whole. The name matters only if they are lost later.
  OldData(config_.data_dir, config_.WalDir(), !config_.wal_dir.empty(), disk_.file_system())
      .Finish()
      .IgnoreError();
  RemoveLinksToRenamedData(disk_.file_system(), config_.data_dir);
  return disk_.MoveEtcdFilesAway();
}

}  // namespace kvd::server
