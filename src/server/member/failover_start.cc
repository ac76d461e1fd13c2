#include "server/member/failover_start.h"

#include "base/strings.h"
#include "server/bootstrap/bootstrap.h"
#include "server/bootstrap/recovery.h"
#include "server/config/start_checks.h"
#include "server/disk/log_membership.h"
#include "server/disk/log_records.h"
#include "server/membership/aside/set_aside.h"
#include "server/membership/member_files.h"
#include "server/membership/peers_file.h"
#include "server/recovery/quorum_search.h"
#include "server/recovery/successor.h"
#include "server/replica/offline_machine.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

std::string AsideDir(const Config& config) {
  return base::JoinPath(config.data_dir, file_name::kRemovedMember);
}

std::set<std::string> UrlsToAsk(const Config& config, const FailoverRecord& record) {
  Past past;
  past.Add(record);
  past.peer_urls.insert(record.old_urls().begin(), record.old_urls().end());
  for (const Url& url : config.library.join) past.peer_urls.insert(url.ToString());
  for (const Url& url : config.advertise_peer_urls) past.peer_urls.erase(url.ToString());
  return past.peer_urls;
}

// Closes `state`, and returns the record with the last revision of the old history.
absl::StatusOr<FailoverRecord> RaiseForFailover(const Config& config, base::FileSystem& fs,
                                                MemberDisk::State state, const Past& past,
                                                archive::WallTime now) {
  const auto unapplied =
      EntriesBetween(*state.log, raft::Index(state.store->applied().index), state.log->LastIndex());
  absl::StatusOr<FailoverRecord> record;
  const auto raise = [&](storage::Store& store) {
    record = RecordEvent(fs, config.MemberDir(), failover_event::LogApplied{store.current_revision()});
    if (!record.ok()) return record.status();
    const absl::StatusOr<int64_t> raised =
        RevisionAfter(std::max(past.revision, store.current_revision()), now);
    if (raised.ok()) store.RaiseRevisionOnDisk(*raised - store.current_revision());
    return store.damage().empty() ? raised.status() : absl::DataLossError(store.damage());
  };
  base::ThreadExecutor apply("apply"), background("background");
  const absl::Status raised = ApplyAndCompact(std::move(state.store), {unapplied.begin(), unapplied.end()},
                                              {apply, background}, config.max_learners, raise);
  return raised.ok() ? record : raised;
}

absl::StatusOr<MemberDisk::State> OpenToTakeOver(const Config& config, const FailoverRecord& chosen,
                                                 MemberDisk& disk, archive::WallTime now) {
  absl::StatusOr<MemberDisk::State> state = disk.Open();
  if (!state.ok()) return state;
  const Succession earlier = SuccessionIn(*state->store, state->cluster_id);
  const Past past = PastOfFailover(config, state->cluster_id, chosen, earlier);
  const absl::StatusOr<FailoverRecord> record =
      RaiseForFailover(config, disk.file_system(), *std::move(state), past, now);
  if (!record.ok()) return record.status();
  state = disk.Open();
  if (!state.ok()) return state;

  storage::Store& store = *state->store;
  const Succession succession = SuccessionOfFailover(
      past, *record, earlier, state->history.value_or(HistoryState()).id, store.current_revision());
  storage::ApplyBatch batch = store.BeginApply();
  batch.PutTable(storage::Table::kCluster, kSuccessionKey, succession.SerializeAsString());
  if (!batch.Commit(store.applied()) || !store.TryFlush())
    return absl::UnavailableError("the database cannot record the failover; check its disk");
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
  const absl::StatusOr<FailoverRecord> record = ReadFailover(fs, AsideDir(config));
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
  if (!HasGivenWay(record)) return RecoverCommand(config, ReadPeers(fs, config.MemberDir()), 0);
  Member other;
  other.client_urls.assign(record.standing().client_urls().begin(), record.standing().client_urls().end());
  return RecoverCommand(config, {other}, 0);
}

std::string CommandToJoin(const Config& config, base::FileSystem& fs, uint64_t cluster_id,
                          const std::vector<Member>& members, const BootstrapEnvironment& environment) {
  if (JoinsWithoutKvctl(config) || !environment.fetch_cluster) return CommandToJoin(config, fs);
  const FailoverRecord record = ReadFailover(fs, config.MemberDir()).value_or(FailoverRecord());
  const std::set<std::string> met(record.successor_urls().begin(), record.successor_urls().end());
  Past past{.peer_urls = UrlsToAsk(config, record)};
  past.Add(members);
  std::erase_if(past.peer_urls, [&met](const std::string& url) { return met.contains(url); });
  for (const std::set<std::string>& urls : {met, past.peer_urls}) {
    const std::string url = FindQuorum(config, cluster_id, urls, environment).value_or("");
    if (url.empty()) continue;
    const absl::StatusOr<RemoteCluster> running = environment.fetch_cluster({url}, std::chrono::seconds(1));
    if (running.ok()) return RecoverCommand(config, running->members, 0);
  }
  return CommandToJoin(config, fs);
}

absl::Status CheckFirstStartOfSuccessor(const Config& config, uint64_t cluster_id, bool is_alone,
                                        const BootstrapEnvironment& environment) {
  absl::StatusOr<FailoverRecord> record = ReadFailover(*environment.fs, config.MemberDir());
  if (!record.ok() || !AwaitsFirstService(*record) || IsSkipped(config, StartCheck::kLeader))
    return record.status();
  const absl::StatusOr<std::string> url =
      FindQuorum(config, cluster_id, UrlsToAsk(config, *record), environment);
  if (!url.ok() || url->empty()) return url.status();
  record = RecordEvent(*environment.fs, config.MemberDir(), failover_event::QuorumFound{*url, is_alone});
  if (!record.ok()) return record.status();
  return absl::FailedPreconditionError(
      HasGivenWay(*record)
          ? base::StrCat(FailoverMessage(*record), "; to join it: `",
                         CommandToJoin(config, *environment.fs, cluster_id, {}, environment), "`")
          : base::StrCat("the failover was cancelled, because the member at ", *url,
                         " has a quorum. The data of this member are unchanged; start it again"));
}

absl::StatusOr<MemberDisk::State> OpenAfterRecovery(const Config& config, MemberDisk& disk,
                                                    base::Clock& clock) {
  absl::StatusOr<FailoverRecord> record = ReadFailover(disk.file_system(), config.MemberDir());
  if (!record.ok()) return record.status();
  absl::StatusOr<MemberDisk::State> state =
      PhaseOf(*record) == FailoverPhase::kChosen
          ? OpenToTakeOver(config, *record, disk, archive::ToWallTime(clock.Wall()))
          : disk.Open();
  if (!state.ok() || !AwaitsFirstService(*record)) return state;
  const std::set<std::string> old_urls = UrlsToAsk(config, *record);
  record = RecordEvent(disk.file_system(), config.MemberDir(),
                       failover_event::Opened{IsSkipped(config, StartCheck::kLeader),
                                              {old_urls.begin(), old_urls.end()},
                                              ToStrings(config.library.join)});
  if (!record.ok()) return record.status();
  return state;
}

absl::Status FinishFailover(const Config& config, base::FileSystem& fs) {
  if (config.force_new_cluster) {
    if (absl::Status saved = RecordEvent(fs, config.MemberDir(), failover_event::Forced{}).status();
        !saved.ok())
      return saved;
  }
  return RecordEvent(fs, AsideDir(config), failover_event::Rejoined{}).status();
}

absl::Status SetAsideToRejoin(const Config& config, base::FileSystem& fs, bool was_removed,
                              const std::vector<Member>& members) {
  const absl::StatusOr<FailoverRecord> record = ReadFailover(fs, config.MemberDir());
  if (!record.ok()) return record.status();
  if (PhaseOf(*record) == FailoverPhase::kRejoining) return DataDir(config, fs).SetAside({});
  // The successor also calls it removed, but it may have the only copy of some writes.
  if (HasGivenWay(*record)) return absl::OkStatus();
  if (was_removed && config.HasClusterFile())
    return base::WriteFileAtomically(fs, MemberPath(config.data_dir, file_name::kRemoved), "");
  return was_removed && (config.initial_cluster_state == ClusterState::kAuto || !config.library.join.empty())
             ? DataDir(config, fs).SetAside(members)
             : absl::OkStatus();
}

}  // namespace kvd::server
