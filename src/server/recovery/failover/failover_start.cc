#include "server/recovery/failover/failover_start.h"

#include "absl/strings/str_join.h"
#include "base/strings.h"
#include "server/bootstrap/bootstrap.h"
#include "server/bootstrap/recovery_advice.h"
#include "server/config/start_checks.h"
#include "server/disk/epoch_state.h"
#include "server/disk/log_membership.h"
#include "server/disk/log_records.h"
#include "server/membership/member_files.h"
#include "server/membership/peers_file.h"
#include "server/membership/renamed_data/renames.h"
#include "server/recovery/offline_machine.h"
#include "server/recovery/quorum_search.h"
#include "server/recovery/recovered_member.h"
#include "server/recovery/split_brain.h"
#include "server/replica/succession_row.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

std::string RenamedDir(const Config& config) {
  return base::JoinPath(config.data_dir, file_name::kRemovedMember);
}

bool ForcesCopy(const Config& config) {
  return config.force_new_cluster && IsSkipped(config, StartCheck::kLeader);
}

std::set<std::string> UrlsToAsk(const Config& config, const FailoverRecord& record) {
  Ancestry ancestry;
  ancestry.Add(record);
  ancestry.peer_urls.insert(record.old_urls().begin(), record.old_urls().end());
  for (const Url& url : config.library.join) ancestry.peer_urls.insert(url.ToString());
  for (const Url& url : config.advertise_peer_urls) ancestry.peer_urls.erase(url.ToString());
  return ancestry.peer_urls;
}

// Closes `state`, and returns the record with the last revision of the old history. The new state takes a log index that
// no entry has, so each member joins by a snapshot, which has the record of the recovery.
absl::StatusOr<FailoverRecord> EndOldEpoch(const Config& config, base::FileSystem& fs,
                                           MemberDisk::State state, raft::Index committed,
                                           const Ancestry& ancestry, archive::WallTime now) {
  storage::Store& store = *state.store;
  base::ThreadExecutor apply("apply"), background("background");
  OfflineMachine machine(std::move(state.store), {apply, background}, config.max_learners);
  if (absl::Status loaded = machine.Load(); !loaded.ok()) return loaded;
  const auto apply_to = [&](raft::Index last) {
    const raft::Index applied(store.applied().index);
    if (last <= applied) return true;
    const auto entries = EntriesBetween(*state.log, applied, last);
    return entries.empty() || machine.TryApply({entries.begin(), entries.end()});
  };
  const bool applies = apply_to(committed);
  const int64_t shared = store.current_revision();
  if (!applies || !apply_to(state.log->LastIndex()))
    return absl::DataLossError("the database cannot apply the log: " + store.damage());
  absl::StatusOr<FailoverRecord> record =
      RecordEvent(fs, config.MemberDir(), failover_event::LogApplied{store.current_revision()});
  if (!record.ok()) return record;
  if (record->is_forced()) {
    // After a crash, the store was behind the log when the start was planned.
    kvdpb::Stretch& own = *record->mutable_ancestors()->rbegin();
    if (committed > 0 && own.committed() > 0) own.set_committed(shared);
    if (!store.BeginApply().Commit({store.applied().index + 1, store.applied().term}) || !store.TryFlush())
      return absl::UnavailableError("the database cannot record the forced start; check its disk");
  } else {
    machine.Change([](storage::ApplyBatch& batch) { batch.Compact(batch.revision()); });
    const absl::StatusOr<int64_t> raised =
        RevisionAfter(std::max(ancestry.revision, store.current_revision()), now);
    if (!raised.ok()) return raised.status();
    if (store.damage().empty()) store.RaiseRevisionOnDisk(*raised - store.current_revision());
  }
  return store.damage().empty() ? record : absl::DataLossError(store.damage());
}

// As the member has them before --force-new-cluster.
std::vector<std::string> KnownPeerUrls(const MemberDisk& disk, uint64_t member_id) {
  const auto own = std::ranges::find(disk.known_members(), member_id, &Member::id);
  return own == disk.known_members().end() ? std::vector<std::string>() : own->peer_urls;
}

absl::StatusOr<MemberDisk::State> OpenToTakeOver(const Config& config, const FailoverRecord& chosen,
                                                 MemberDisk& disk, raft::Index committed,
                                                 archive::WallTime now) {
  absl::StatusOr<MemberDisk::State> state = disk.Open();
  if (!state.ok()) return state;
  const Succession earlier = SuccessionIn(*state->store, state->cluster_id);
  const std::vector<std::string> known_at = KnownPeerUrls(disk, state->member_id);
  const Ancestry ancestry =
      AncestryOfFailover(config, state->cluster_id, chosen, earlier, known_at,
                         disk.options().peer_urls.empty() ? known_at : disk.options().peer_urls);
  const absl::StatusOr<FailoverRecord> record =
      EndOldEpoch(config, disk.file_system(), *std::move(state), committed, ancestry, now);
  if (!record.ok()) return record.status();
  disk.ForceEpochAfter(HighestEpoch(ancestry));
  state = disk.Open();
  if (!state.ok()) return state;

  storage::Store& store = *state->store;
  const Succession succession = SuccessionOfFailover(
      ancestry, *record, earlier, state->epoch.value_or(EpochState()).id, store.current_revision());
  storage::ApplyBatch batch = store.BeginApply();
  batch.PutTable(storage::Table::kCluster, kSuccessionKey, succession.SerializeAsString());
  if (!batch.Commit(store.applied()) || !store.TryFlush())
    return absl::UnavailableError("the database cannot record the failover; check its disk");
  if (record->is_forced()) return state;
  state->hard = {std::max(state->hard.term, TermAfter(state->hard.term, succession.revision(), now)),
                 raft::kNoNode, state->hard.commit};
  const wal::HardState hard = ToWal(state->hard);
  absl::Status written = state->wal->Append(&hard, {});
  if (written.ok()) written = state->wal->Sync();
  if (!written.ok()) return written;
  return state;
}

}  // namespace

absl::StatusOr<Config> AfterFailover(Config config, base::FileSystem& fs) {
  const absl::StatusOr<FailoverRecord> record = ReadFailover(fs, config.MemberDir());
  if (!record.ok()) return record.status();
  if (PhaseOf(*record) == FailoverPhase::kChosen) config.force_new_cluster = true;
  if (WasRecovered(*record)) config.read_replica = false;
  return config;
}

absl::StatusOr<Config> ForRejoining(Config config, base::FileSystem& fs) {
  const absl::StatusOr<FailoverRecord> record = ReadFailover(fs, RenamedDir(config));
  if (!record.ok()) return record.status();
  const Urls urls = PhaseOf(*record) == FailoverPhase::kRejoining
                        ? ParseUrls(std::vector<std::string>(record->successor_urls().begin(),
                                                             record->successor_urls().end()))
                              .value_or(Urls())
                        : config.library.join;
  if (urls.empty()) return config;
  config.initial_cluster = ToString(UrlsMap{{"others-than-" + config.name, urls}});
  config.initial_cluster_state = ClusterState::kAuto;
  config.listed_peers.clear();
  config.discovery_url.clear();
  config.discovery.endpoints.clear();
  return config;
}

std::string CommandToJoin(const Config& config, base::FileSystem& fs) {
  const FailoverRecord record = ReadFailover(fs, config.MemberDir()).value_or(FailoverRecord());
  if (!HasShutDown(record)) return RecoverCommand(config, ReadPeers(fs, config.MemberDir()), 0);
  Member other;
  other.client_urls.assign(record.standing().client_urls().begin(), record.standing().client_urls().end());
  return RecoverCommand(config, {other}, 0);
}

std::string WhyItStaysDown(const Config& config, FailoverRecord record, uint64_t cluster_id,
                           const std::vector<Member>& members, const BootstrapEnvironment& environment) {
  const std::set<std::string> met(record.successor_urls().begin(), record.successor_urls().end());
  Ancestry ancestry{.peer_urls = UrlsToAsk(config, record)};
  ancestry.Add(members);
  std::erase_if(ancestry.peer_urls, [&met](const std::string& url) { return met.contains(url); });
  std::string url;
  for (const std::set<std::string>& urls : {met, ancestry.peer_urls}) {
    if (url.empty() && environment.fetch_cluster)
      url = FindQuorum(config, cluster_id, urls, environment).value_or("");
  }
  std::vector<Member> running(1);
  running[0].client_urls.assign(record.standing().client_urls().begin(),
                                record.standing().client_urls().end());
  if (!url.empty()) {
    constexpr std::chrono::seconds kTimeout{1};
    running = environment.fetch_cluster({url}, kTimeout).value_or(RemoteCluster{0, running}).members;
    record.clear_successor_urls();
    record.add_successor_urls(url);
    // The count was made for the side that this member has met.
    if (environment.fetch_member(url, kTimeout).value_or(RemoteMember()).epoch != record.standing().history())
      record.clear_own_revisions();
  }
  return base::StrCat(FailoverMessage(record), "; to join it: `", RecoverCommand(config, running, 0), "`");
}

absl::StatusOr<std::optional<failover_event::Chosen>> PlanForcedStart(
    const Config& config, MemberDisk& disk, const MemberDisk::State& state, const storage::Store& store,
    const DataVersion& version, const BootstrapEnvironment& environment) {
  const absl::StatusOr<FailoverRecord> record = ReadFailover(disk.file_system(), config.MemberDir());
  const std::string marker = MemberPath(config.data_dir, file_name::kForced);
  const absl::StatusOr<bool> was_forced = disk.file_system().Exists(marker);
  if (!record.ok() || !was_forced.ok()) return record.ok() ? was_forced.status() : record.status();
  const uint64_t epoch = version.epoch.value_or(EpochState()).id;
  const bool has_others = HasShutDown(*record) || disk.known_members().size() > 1;
  absl::Status fits;
  if (*was_forced && has_others) {
    fits = absl::FailedPreconditionError(
        "--force-new-cluster may be left from the previous start, and would stop other members. Remove the "
        "setting, and start this member. If the quorum is lost, then run `kvctl failover`, or set it again. "
        "To force this start, delete the file " +
        marker);
  } else if (*was_forced) {
    disk.ForceEpochAfter(std::nullopt);
    return std::nullopt;
  }
  failover_event::Chosen chosen{
      .own = {}, .members = disk.known_members(), .own_id = state.member_id, .is_forced = true};
  chosen.own.set_history(epoch != 0 ? epoch : NewestEpochIn(store));
  // Restored data have the history of their backup, but the restore may have raised their revision.
  if (epoch != 0) chosen.own.set_revision(store.current_revision());
  *chosen.own.mutable_succession() = SuccessionIn(store, state.cluster_id);
  Ancestry ancestry{.peer_urls = UrlsToAsk(config, *record)};
  ancestry.Add(chosen.members);
  ancestry.Add(chosen.own.succession());
  const absl::StatusOr<std::string> url =
      fits.ok() ? FindQuorum(config, state.cluster_id, ancestry.peer_urls, environment) : "";
  if (!url.ok()) return url.status();
  if (!url->empty()) {
    // Otherwise a service manager would repeat the start until the others are briefly down.
    absl::Status noted =
        has_others ? base::WriteFileAtomically(disk.file_system(), marker, "") : absl::OkStatus();
    if (!noted.ok()) return noted;
    fits = absl::FailedPreconditionError(base::StrCat(
        "--force-new-cluster would split the cluster: the member at ", *url,
        " has a leader and a quorum. Remove the setting. To give up the writes that only the "
        "others have, stop them, and start this member once without the setting and then with it"));
  }
  if (fits = UnlessSkipped(config, StartCheck::kLeader, fits); !fits.ok()) return fits;
  return ForcesCopy(config) ? std::nullopt : std::optional(std::move(chosen));
}

absl::Status CheckNoOtherSideServes(const Config& config, const RemoteMember& own,
                                    const Succession& succession, const std::vector<Member>& members,
                                    const BootstrapEnvironment& environment) {
  kvdpb::Standing ours;
  ours.set_cluster_id(own.cluster_id);
  ours.set_history(own.epoch);
  *ours.mutable_succession() = succession;
  std::vector<std::string> other_side;
  std::set<std::string> may_be_own;  // members of etcd give no standing
  for (const Member& member : members) {
    if (own.epoch == 0 || member.id == own.member_id || member.is_learner) continue;
    const absl::StatusOr<std::string> body =
        environment.fetch_status_message(member.peer_urls, std::chrono::seconds(1));
    if (absl::IsCancelled(body.status())) return body.status();
    FailoverRecord message;
    if (!body.ok() || !message.ParseFromString(*body)) continue;
    const kvdpb::Standing& other = message.standing();
    if (other.history() == own.epoch && other.has_leader()) return absl::OkStatus();
    if (BarsStart(ours, other)) other_side = member.peer_urls;
    if (other.history() == own.epoch || !message.has_standing())
      may_be_own.insert(member.peer_urls.begin(), member.peer_urls.end());
  }
  if (other_side.empty()) return absl::OkStatus();
  const absl::StatusOr<std::string> quorum = FindQuorum(config, own.cluster_id, may_be_own, environment);
  if (!quorum.ok() || !quorum->empty()) return quorum.status();
  const absl::StatusOr<RemoteCluster> theirs = environment.fetch_cluster(other_side, std::chrono::seconds(1));
  return UnlessSkipped(
      config, StartCheck::kCluster,
      absl::FailedPreconditionError(base::StrCat(
          "the member at ", absl::StrJoin(other_side, ","),
          " serves a recovery or a copy of this cluster, so this start could cause a split brain. "
          "This member cannot tell how many revisions only it has; its data are unchanged. "
          "To keep them, stop the members of that side (`systemctl disable --now kvd`), and start this "
          "member again. To join that side without them: `",
          RecoverCommand(config, theirs.value_or(RemoteCluster()).members, 0), "`")));
}

absl::Status CheckFirstStartOfRecoveredMember(const Config& config, uint64_t cluster_id, bool is_alone,
                                              const BootstrapEnvironment& environment) {
  absl::StatusOr<FailoverRecord> record = ReadFailover(*environment.fs, config.MemberDir());
  if (!record.ok() || !AwaitsFirstService(*record) || IsSkipped(config, StartCheck::kLeader))
    return record.status();
  const absl::StatusOr<std::string> url =
      FindQuorum(config, cluster_id, UrlsToAsk(config, *record), environment);
  if (!url.ok() || url->empty()) return url.status();
  record = RecordEvent(*environment.fs, config.MemberDir(), failover_event::QuorumFound{*url, is_alone});
  if (!record.ok()) return record.status();
  const char* const of_take_back = PhaseOf(*record) == FailoverPhase::kCancelled
                                       ? ""
                                       : "the take-back was cancelled, because the other side runs: ";
  return absl::FailedPreconditionError(
      HasShutDown(*record)
          ? of_take_back + WhyItStaysDown(config, *record, cluster_id, {}, environment)
          : base::StrCat("the failover was cancelled, because the member at ", *url,
                         " has a quorum. The data of this member are unchanged; start it again"));
}

absl::StatusOr<MemberDisk::State> OpenAfterRecovery(const Config& config, MemberDisk& disk,
                                                    base::Clock& clock, raft::Index committed) {
  absl::StatusOr<FailoverRecord> record = ReadFailover(disk.file_system(), config.MemberDir());
  if (!record.ok()) return record.status();
  absl::StatusOr<MemberDisk::State> state =
      PhaseOf(*record) == FailoverPhase::kChosen
          ? OpenToTakeOver(config, *record, disk, committed, archive::ToWallTime(clock.Wall()))
          : disk.Open();
  if (!state.ok() || (!AwaitsFirstService(*record) && !ForcesCopy(config))) return state;
  const std::set<std::string> old_urls = UrlsToAsk(config, *record);
  const failover_event::Opened opened{IsSkipped(config, StartCheck::kLeader),
                                      {old_urls.begin(), old_urls.end()},
                                      ToStrings(config.library.join)};
  record = RecordEvent(disk.file_system(), config.MemberDir(),
                       AwaitsFirstService(*record) ? FailoverEvent(opened) : failover_event::Forced{});
  if (!record.ok()) return record.status();
  return state;
}

absl::Status FinishFailover(const Config& config, base::FileSystem& fs, bool is_failover) {
  absl::Status rejoined = RecordEvent(fs, RenamedDir(config), failover_event::Rejoined{}).status();
  if (!rejoined.ok() || is_failover) return rejoined;
  const std::string path = MemberPath(config.data_dir, file_name::kForced);
  const absl::StatusOr<bool> was_forced = fs.Exists(path);
  if (!was_forced.ok() || *was_forced == config.force_new_cluster) return was_forced.status();
  if (config.force_new_cluster) return base::WriteFileAtomically(fs, path, "");
  const absl::Status removed = fs.Remove(path);
  return removed.ok() ? fs.SyncDir(config.MemberDir()) : removed;
}

absl::Status RenameDataToRejoin(const Config& config, base::FileSystem& fs, bool was_removed,
                                const std::vector<Member>& members) {
  const absl::StatusOr<FailoverRecord> record = ReadFailover(fs, config.MemberDir());
  if (!record.ok()) return record.status();
  if (PhaseOf(*record) == FailoverPhase::kRejoining) return DataDir(config, fs).RenameOldData({});
  // The successor also calls it removed, but it may have the only copy of some writes.
  if (HasShutDown(*record)) return absl::OkStatus();
  if (was_removed && config.HasClusterFile())
    return base::WriteFileAtomically(fs, MemberPath(config.data_dir, file_name::kRemoved), "");
  return was_removed && (config.initial_cluster_state == ClusterState::kAuto || !config.library.join.empty())
             ? DataDir(config, fs).RenameOldData(members)
             : absl::OkStatus();
}

}  // namespace kvd::server
