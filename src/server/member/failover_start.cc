#include "server/member/failover_start.h"

#include "base/strings.h"
#include "server/archive/restored_revision.h"
#include "server/bootstrap/bootstrap.h"
#include "server/bootstrap/founding_record.h"
#include "server/disk/log_membership.h"
#include "server/disk/log_records.h"
#include "server/membership/member_files.h"
#include "server/replica/offline_machine.h"

namespace kvd::server {
namespace {

std::string AsideDir(const Config& config) {
  return base::StrCat(config.MemberDir(), bootstrap_internal::kSetAside);
}

}  // namespace

absl::StatusOr<Config> AfterFailover(Config config, base::FileSystem& fs) {
  const absl::StatusOr<FailoverRecord> record = ReadFailover(fs, config.MemberDir());
  if (!record.ok()) return record.status();
  const FailoverRecord::State state = record->state();
  if (state == FailoverRecord::PENDING) config.force_new_cluster = true;
  if (state == FailoverRecord::PENDING || state == FailoverRecord::SUCCESSOR) config.read_replica = false;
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

absl::Status RaiseForFailover(MemberDisk::State state, base::Clock& clock) {
  const auto unapplied =
      EntriesBetween(*state.log, raft::Index(state.store->applied().index), state.log->LastIndex());
  base::ThreadExecutor apply("apply"), background("background");
  return ApplyAndCompact(
      std::move(state.store), {unapplied.begin(), unapplied.end()}, {apply, background},
      [&](storage::Store& store) {
        const absl::StatusOr<int64_t> raise = archive::RaiseByClock(
            store.current_revision(), store.current_revision(), archive::ToWallTime(clock.Wall()));
        if (raise.ok()) store.RaiseRevisionOnDisk(*raise);
        return store.damage().empty() ? raise.status() : absl::DataLossError(store.damage());
      });
}

absl::Status FinishFailover(const Config& config, base::FileSystem& fs) {
  absl::StatusOr<FailoverRecord> record = ReadFailover(fs, config.MemberDir());
  if (!record.ok()) return record.status();
  if (record->state() == FailoverRecord::PENDING) {
    record->set_state(FailoverRecord::SUCCESSOR);
    return WriteFailover(fs, config.MemberDir(), *record);
  }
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
  if (was_removed && config.HasClusterFile())
    return base::WriteFileAtomically(fs, MemberPath(config.data_dir, file_name::kRemoved), "");
  return was_removed && (config.initial_cluster_state == ClusterState::kAuto || !config.library.join.empty())
             ? DataDir(config, fs).SetAside(members)
             : absl::OkStatus();
}

}  // namespace kvd::server
