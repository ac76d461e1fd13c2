#include "server/member/failover_start.h"

#include "base/strings.h"
#include "server/bootstrap/bootstrap.h"
#include "server/bootstrap/founding_record.h"
#include "server/bootstrap/recovery.h"
#include "server/config/start_checks.h"
#include "server/disk/log_membership.h"
#include "server/disk/log_records.h"
#include "server/membership/member_files.h"
#include "server/recovery/successor.h"
#include "server/replica/offline_machine.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

std::string AsideDir(const Config& config) {
  return base::StrCat(config.MemberDir(), bootstrap_internal::kSetAside);
}

// Also if the member was superseded since. A record that kvd 0.5 has written then names this member as the former one.
bool WasRecovered(const FailoverRecord& record) {
  return record.state() == FailoverRecord::PENDING || record.state() == FailoverRecord::SUCCESSOR ||
         record.is_restored() || record.is_tentative() || (record.has_standing() && record.former_size() > 0);
}

bool AwaitsFirstService(const FailoverRecord& record) {
  return record.state() == FailoverRecord::PENDING ||
         (record.state() == FailoverRecord::SUCCESSOR && record.is_tentative());
}

std::set<std::string> UrlsToAsk(const Config& config, const FailoverRecord& record) {
  Past past;
  past.Add(record);
  past.peer_urls.insert(record.old_urls().begin(), record.old_urls().end());
  for (const Url& url : config.library.join) past.peer_urls.insert(url.ToString());
  for (const Url& url : config.advertise_peer_urls) past.peer_urls.erase(url.ToString());
  return past.peer_urls;
}

// Closes `state`.
absl::Status RaiseForFailover(const Config& config, MemberDisk::State state, const Past& past,
                              archive::WallTime now) {
  const auto unapplied =
      EntriesBetween(*state.log, raft::Index(state.store->applied().index), state.log->LastIndex());
  base::ThreadExecutor apply("apply"), background("background");
  return ApplyAndCompact(std::move(state.store), {unapplied.begin(), unapplied.end()}, {apply, background},
                         config.max_learners, [&](storage::Store& store) {
                           const absl::StatusOr<int64_t> raised =
                               RevisionAfter(std::max(past.revision, store.current_revision()), now);
                           if (raised.ok()) store.RaiseRevisionOnDisk(*raised - store.current_revision());
                           return store.damage().empty() ? raised.status()
                                                         : absl::DataLossError(store.damage());
                         });
}

absl::StatusOr<MemberDisk::State> OpenToTakeOver(const Config& config, const FailoverRecord& record,
                                                 MemberDisk& disk, archive::WallTime now) {
  absl::StatusOr<MemberDisk::State> state = disk.Open();
  if (!state.ok()) return state;
  Evidence evidence;
  evidence.old_data.cluster_id = state->cluster_id;
  const Succession earlier = SuccessionIn(*state->store, state->cluster_id);
  evidence.old_data.Add(record);
  evidence.old_data.Add(earlier);
  const Past past = PastOf(config, evidence);
  if (absl::Status raised = RaiseForFailover(config, *std::move(state), past, now); !raised.ok())
    return raised;
  state = disk.Open();
  if (!state.ok()) return state;

  storage::Store& store = *state->store;
  Succession succession =
      SuccessionAfter(past, state->history.value_or(HistoryState()).id, store.current_revision());
  AddFormerMembers(record, succession);
  succession.set_source_history(earlier.source_history());
  succession.set_source_revision(earlier.source_revision());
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
  if (record->state() == FailoverRecord::PENDING) config.force_new_cluster = true;
  if (WasRecovered(*record)) config.read_replica = false;
  return config;
}

absl::StatusOr<Config> ForRejoining(Config config, base::FileSystem& fs) {
  const absl::StatusOr<FailoverRecord> record = ReadFailover(fs, AsideDir(config));
  if (!record.ok()) return record.status();
  const Urls urls = record->state() == FailoverRecord::REJOINS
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

absl::Status CheckFirstStartOfSuccessor(const Config& config, uint64_t cluster_id, bool is_alone,
                                        const BootstrapEnvironment& environment) {
  absl::StatusOr<FailoverRecord> record = ReadFailover(*environment.fs, config.MemberDir());
  if (!record.ok() || !AwaitsFirstService(*record) || IsSkipped(config, StartCheck::kLeader))
    return record.status();
  const absl::StatusOr<std::string> url =
      FindQuorum(config, cluster_id, UrlsToAsk(config, *record), environment);
  if (!url.ok() || url->empty()) return url.status();
  std::string message;
  if (FailoverRecord before; !is_alone && before.ParseFromString(record->before())) {
    *record = before;
    message = base::StrCat("the failover was cancelled, because the member at ", *url,
                           " has a quorum. The data of this member are unchanged; start it again");
  } else {
    record->set_state(FailoverRecord::SUPERSEDED);
    record->set_is_tentative(true);
    record->clear_successor_urls();
    record->add_successor_urls(*url);
    message = base::StrCat(FailoverMessage(*record), "; to join it: `", RecoverCommand(config, {}, 0), "`");
  }
  const absl::Status saved = WriteFailover(*environment.fs, config.MemberDir(), *record);
  return saved.ok() ? absl::FailedPreconditionError(message) : saved;
}

absl::StatusOr<MemberDisk::State> OpenAfterRecovery(const Config& config, MemberDisk& disk,
                                                    base::Clock& clock) {
  absl::StatusOr<FailoverRecord> record = ReadFailover(disk.file_system(), config.MemberDir());
  if (!record.ok()) return record.status();
  absl::StatusOr<MemberDisk::State> state =
      record->state() == FailoverRecord::PENDING
          ? OpenToTakeOver(config, *record, disk, archive::ToWallTime(clock.Wall()))
          : disk.Open();
  if (!state.ok() || !AwaitsFirstService(*record)) return state;
  FailoverRecord next;
  next.set_state(FailoverRecord::SUCCESSOR);
  next.set_is_restored(record->is_restored());
  *next.mutable_former() = record->former();
  if (!IsSkipped(config, StartCheck::kLeader)) {
    next.set_is_tentative(true);
    for (const std::string& url : UrlsToAsk(config, *record)) next.add_old_urls(url);
    for (const Url& url : config.library.join) next.add_join_urls(url.ToString());
  }
  if (absl::Status saved = WriteFailover(disk.file_system(), config.MemberDir(), next); !saved.ok())
    return saved;
  return state;
}

absl::Status FinishFailover(const Config& config, base::FileSystem& fs) {
  absl::StatusOr<FailoverRecord> record = ReadFailover(fs, config.MemberDir());
  if (!record.ok()) return record.status();
  // A superseded member gets here only with --force-new-cluster.
  if (record->state() >= FailoverRecord::SUPERSEDED) return WriteFailover(fs, config.MemberDir(), {});
  record = ReadFailover(fs, AsideDir(config));
  if (!record.ok() || record->state() != FailoverRecord::REJOINS) return record.status();
  record->set_state(FailoverRecord::SUPERSEDED);
  return WriteFailover(fs, AsideDir(config), *record);
}

absl::Status SetAsideToRejoin(const Config& config, base::FileSystem& fs, bool was_removed,
                              const std::vector<Member>& members) {
  const absl::StatusOr<FailoverRecord> record = ReadFailover(fs, config.MemberDir());
  if (!record.ok()) return record.status();
  if (record->state() == FailoverRecord::REJOINS) return DataDir(config, fs).SetAside({});
  // The successor also calls it removed, but it may have the only copy of some writes.
  if (record->state() == FailoverRecord::SUPERSEDED) return absl::OkStatus();
  if (was_removed && config.HasClusterFile())
    return base::WriteFileAtomically(fs, MemberPath(config.data_dir, file_name::kRemoved), "");
  return was_removed && (config.initial_cluster_state == ClusterState::kAuto || !config.library.join.empty())
             ? DataDir(config, fs).SetAside(members)
             : absl::OkStatus();
}

}  // namespace kvd::server
