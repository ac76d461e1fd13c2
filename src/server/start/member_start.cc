#include "server/start/member_start.h"

#include "absl/strings/str_cat.h"
#include "base/log.h"
#include "base/mutant.h"
#include "server/bootstrap/founding_rules.h"
#include "server/config/start_checks.h"
#include "server/disk/lost_log_marker.h"
#include "server/membership/member_files.h"
#include "server/membership/peers_file.h"
#include "server/membership/renamed_data/renames.h"
#include "server/recovery/failover/promotion.h"
#include "server/recovery/failover/rejoin.h"
#include "server/recovery/founding_check.h"
#include "server/recovery/quorum_search.h"
#include "server/recovery/restore/staged_directory.h"
#include "server/start/identity_check.h"
#include "server/start/path_checks.h"
#include "server/start/questions.h"
#include "server/start/refusals.h"
#include "storage/store.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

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

absl::Status SetForcedMark(const Config& config, base::FileSystem& fs, bool is_wanted) {
  const std::string path = MemberPath(config.data_dir, file_name::kForced);
  if (is_wanted) {
    const absl::StatusOr<std::string> mark = base::ReadFile(fs, path);
    return mark.ok() && mark->empty() ? absl::OkStatus() : base::WriteFileAtomically(fs, path, "");
  }
  const absl::StatusOr<bool> exists = fs.Exists(path);
  if (!exists.value_or(false)) return exists.status();
  const absl::Status removed = fs.Remove(path);
  return removed.ok() ? fs.SyncDir(config.MemberDir()) : removed;
}

}  // namespace

MemberStart::MemberStart(const Config& config, MemberDisk& disk, base::Clock& clock, int cancel_fd)
    : config_(config), disk_(disk), clock_(clock), cancel_fd_(cancel_fd), ports_(config) {}

MemberStart::~MemberStart() {
  for (const NewFiles& files : new_files_) files.Remove();
  for (const NewFiles& directory : new_directories_) directory.RemoveEmptyDirectories();
}

absl::StatusOr<MemberStart::Opened> MemberStart::Run() {
  absl::Status status = CheckMachine();
  if (status.ok()) status = InspectOwnData();
  if (status.ok()) status = EnforceBar(config_, facts_, environment_);
  if (!status.ok()) return status;
  const absl::StatusOr<StartAnswers> answers =
      facts_.has_data ? AskOthers(config_, facts_, disk_, environment_, {credentials_.peer_tls, cancel_fd_})
                      : FindCluster();
  if (!answers.ok()) return answers.status();
  plan_ = Decide(config_, facts_, *answers);
  if (status = EnforceObjection(config_, facts_, plan_, environment_); !status.ok()) return status;
  return Open();
}

absl::Status MemberStart::CheckAlone() {
  absl::Status status = InspectOwnData();
  if (status.ok()) status = EnforceBar(config_, facts_, {});
  if (!status.ok()) return status;
  if (!facts_.has_data) return CheckFirstStart(config_);
  // Without an answer that shows a quorum, an objection records nothing.
  status = EnforceObjection(config_, facts_, Decide(config_, facts_, {}), {});
  if (!status.ok() || facts_.database_damage.empty()) return status;
  return absl::DataLossError(facts_.database_damage + "; a start gets a copy from another member");
}

absl::Status MemberStart::CheckMachine() {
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
  return KVD_MUTANT("start_writes_before_refusal") ? absl::OkStatus() : CheckPathsAndPorts();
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

absl::Status MemberStart::InspectOwnData() {
  absl::StatusOr<StartFacts> facts = Inspect(config_, disk_);
  if (!facts.ok()) return facts.status();
  facts_ = *std::move(facts);
  if (!facts_.has_data) return absl::OkStatus();
  return CheckIdentity(config_, facts_.own.member_id, facts_.own.cluster_id, facts_.members,
                       IsForced(config_, facts_));
}

absl::Status MemberStart::CheckStillWithoutData() {
  absl::Status whole =
      StagedDirectory::CheckNotUnfinished(config_.data_dir, config_.wal_dir, disk_.file_system());
  if (absl::IsFailedPrecondition(whole)) return whole;
  if (!disk_.HasLog().value_or(false)) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      config_.data_dir, " has got data while this member waited for its cluster; start it again"));
}

absl::StatusOr<StartAnswers> MemberStart::FindCluster() {
  const bool is_auto = config_.initial_cluster_state == ClusterState::kAuto;
  // The search creates the empty directories.
  new_directories_.emplace_back(disk_.file_system(), config_.SnapDir());
  // A member that waits for the others of a new cluster serves its peer URLs itself.
  if (is_auto) ports_.ReleaseForPeers();
  // A member that waits for its cluster holds no lock, so a restore may fill its directory.
  BootstrapEnvironment watchful = environment_;
  watchful.pause = [this](Duration time) {
    const absl::Status paused = environment_.pause(time);
    return paused.ok() ? CheckStillWithoutData() : paused;
  };
  const absl::StatusOr<BootstrapResult> cluster =
      Bootstrap(config_, watchful, UrlsToJoin(config_, facts_.before_removal));
  if (!cluster.ok()) return cluster.status();
  absl::Status status;
  if (cluster->mode == StartMode::kNew)
    status = environment_.check_founding(cluster->cluster_id, cluster->local_id);
  // With `auto`, the member has listened already.
  if (status.ok() && !simulation_ && !is_auto && FoundsAloneInReach(config_, *cluster)) {
    ports_.ReleaseForPeers();
    status = CheckNotCalled(config_, *cluster, environment_);
  }
  if (!status.ok()) return status;
  return StartAnswers{.cluster = *cluster};
}

absl::StatusOr<MemberStart::Opened> MemberStart::Open() {
  base::FileSystem& fs = disk_.file_system();
  const BootstrapResult& cluster = plan_.answers.cluster;
  if (facts_.has_data) {
    new_directories_.emplace_back(fs, config_.SnapDir());
    if (absl::Status usable = DataDir(config_, fs).Prepare(); !usable.ok()) return usable;
    if (config_.ShouldDiscover() || !config_.discovery_srv.empty()) {
      KVD_LOG(kInfo, "discovery settings are ignored: the data directory has been initialised",
              {"data-dir", config_.data_dir});
    }
  }
  if (absl::Status reserved = ports_.ReserveForPeers(); !reserved.ok()) return reserved;
  if (!facts_.has_data) {
    // The log is removed first, because the rest is no member without it.
    for (const std::string& dir : {config_.WalDir(), config_.MemberDir()}) new_files_.emplace_back(fs, dir);
  }
  new_files_.emplace_back(fs, base::JoinPath(config_.data_dir, "fixtures"));
  if (absl::Status added = AddOwnCertificates(config_, credentials_); !added.ok()) return added;
  absl::StatusOr<MemberDisk::State> state =
      facts_.has_data
          ? OpenOwnData()
          : disk_.Create(cluster.local_id, cluster.cluster_id,
                         plan_.kind == StartKind::kFound ? cluster.members : std::vector<Member>());
  if (absl::IsUnavailable(state.status()) || absl::IsAlreadyExists(state.status())) {
    new_files_.clear();  // they may be those of another process
  }
  if (!state.ok()) return state.status();
  if (!facts_.has_data && config_.HasClusterFile()) {
    // The running member writes this file only once it has caught up.
    std::vector<Member> members = cluster.members;
    for (Member& member : members) member.name = member.id == cluster.local_id ? config_.name : member.name;
    if (absl::Status saved = WritePeers(fs, config_.MemberDir(), members); !saved.ok()) return saved;
  }
  return Opened{*std::move(state), std::move(credentials_), cluster.members};
}

absl::StatusOr<MemberDisk::State> MemberStart::OpenOwnData() {
  base::FileSystem& fs = disk_.file_system();
  absl::StatusOr<FailoverRecord> record = facts_.failover;
  raft::Index committed(0);
  if (plan_.kind == StartKind::kStillForced) disk_.ForceEpochAfter(std::nullopt);
  if (plan_.kind == StartKind::kForcedRecovery) {
    const absl::StatusOr<const storage::Store*> store = disk_.InspectStore();
    if (!store.ok()) return store.status();
    record = RecordEvent(fs, config_.MemberDir(), ChosenByForce(facts_.own, facts_.members, **store));
    if (!record.ok()) return record.status();
    committed = facts_.committed;
  }
  absl::StatusOr<MemberDisk::State> state =
      PhaseOf(*record) == FailoverPhase::kChosen
          ? OpenAndPromote(config_, *record, disk_, committed, archive::ToWallTime(clock_.Wall()))
          : disk_.Open();
  absl::Status status = state.status();
  const bool is_trusted = IsSkipped(config_, StartCheck::kLeader);
  if (status.ok() && AwaitsFirstService(*record)) {
    const std::set<std::string> old_urls = UrlsToAsk(config_, *record);
    const failover_event::Opened opened{
        is_trusted, {old_urls.begin(), old_urls.end()}, ToStrings(config_.library.join)};
    status = RecordEvent(fs, config_.MemberDir(), opened).status();
  } else if (status.ok() && config_.force_new_cluster && is_trusted) {
    status = RecordEvent(fs, config_.MemberDir(), failover_event::Forced{}).status();
  }
  if (!status.ok()) return WithAdvice(config_, disk_, status);
  return state;
}

absl::Status MemberStart::Finish() {
  base::FileSystem& fs = disk_.file_system();
  new_files_.clear();
  new_directories_.clear();
  absl::Status status = disk_.Hold();
  if (status.ok() && KVD_MUTANT("start_writes_before_refusal")) status = CheckPathsAndPorts();
  if (status.ok()) status = DataDir(config_, fs).EndFounding();
  if (status.ok()) status = RemoveLostLogMarker(fs, config_.MemberDir());
  if (status.ok() && IsForced(config_, facts_)) {
    const absl::Status removed = fs.Remove(MemberPath(config_.data_dir, file_name::kRemoved));
    if (!absl::IsNotFound(removed)) status = removed;
  }
  if (status.ok() && PhaseOf(facts_.before_removal) == FailoverPhase::kRejoining)
    status = RecordEvent(fs, RemovedMemberDir(config_), failover_event::Rejoined{}).status();
  if (status.ok() && plan_.marks_forced) status = SetForcedMark(config_, fs, *plan_.marks_forced);
  if (!status.ok()) return status;
  // After a restore that was killed when the data were whole. The name matters only if they are lost later.
  OldData(config_.data_dir, config_.WalDir(), !config_.wal_dir.empty(), fs).Finish().IgnoreError();
  RemoveLinksToRenamedData(fs, config_.data_dir);
  return disk_.MoveEtcdFilesAway();
}

}  // namespace kvd::server
