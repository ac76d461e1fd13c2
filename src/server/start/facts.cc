#include "server/start/facts.h"

#include "absl/strings/str_cat.h"
#include "base/io_error.h"
#include "server/disk/lost_log_marker.h"
#include "server/membership/member_files.h"
#include "server/recovery/ancestry.h"
#include "server/recovery/failover/rejoin.h"
#include "server/recovery/restore/staged_directory.h"
#include "server/start/refusals.h"

namespace kvd::server {
namespace {

absl::Status MemberRuns(const Config& config) {
  return absl::UnavailableError(
      absl::StrCat("a member runs on ", config.data_dir, ": another process uses this data directory"));
}

bool IsChosen(const FailoverRecord& record) {
  return PhaseOf(record) == FailoverPhase::kChosen;
}

// Errors: kDataLoss if only a part of the data is there.
absl::StatusOr<bool> HasData(const Config& config, bool is_forced, MemberDisk& disk) {
  const absl::Status whole =
      StagedDirectory::CheckNotUnfinished(config.data_dir, config.wal_dir, disk.file_system());
  if (!whole.ok()) return whole;
  absl::StatusOr<bool> has_log = disk.HasLog();
  if (!has_log.ok() || *has_log) return has_log;
  if (is_forced) {
    absl::StatusOr<bool> has_state = disk.HasState();
    if (!has_state.ok() || *has_state) return has_state;
  }
  if (absl::Status lost = disk.CheckLogNotLost(); !lost.ok()) return WithAdvice(config, disk, lost);
  return false;
}

absl::Status ReadOwnData(const Config& config, MemberDisk& disk, StartFacts& facts) {
  base::FileSystem& fs = disk.file_system();
  const absl::StatusOr<const MemberDisk::State*> inspected = disk.Inspect();
  if (absl::IsUnavailable(inspected.status()) && !CheckNoMemberRuns(config, fs).ok())
    return MemberRuns(config);
  if (!inspected.ok()) return WithAdvice(config, disk, inspected.status());
  const MemberDisk::State& state = **inspected;
  facts.has_data = true;
  facts.own = {state.cluster_id, state.member_id, state.epoch.value_or(EpochState()).id};
  facts.members = disk.known_members();
  facts.log = state.log.get();
  facts.committed = state.hard.commit;
  facts.database_damage = state.unusable;

  // Until the disk was locked, a member that was still stopping could change its record.
  const absl::StatusOr<FailoverRecord> record = TryReadFailover(fs, config.MemberDir());
  if (base::CanPass(record.status())) return record.status();
  if (IsChosen(record.value_or(FailoverRecord())) != IsChosen(facts.failover)) return MemberRuns(config);
  facts.failover = record.value_or(FailoverRecord());
  facts.failover_damage = record.status();

  const absl::StatusOr<bool> was_removed = fs.Exists(MemberPath(config.data_dir, file_name::kRemoved));
  if (!was_removed.ok()) return was_removed.status();
  facts.was_removed = *was_removed;
  const absl::StatusOr<std::optional<std::string>> lost_log = ReadLostLogMarker(fs, config.MemberDir());
  if (!lost_log.ok()) return lost_log.status();
  facts.lost_log = *lost_log;
  if (!config.force_new_cluster) return absl::OkStatus();
  absl::StatusOr<std::string> mark = base::ReadFile(fs, MemberPath(config.data_dir, file_name::kForced));
  // A refused start as root leaves a file that the member's own user cannot read.
  if (absl::IsPermissionDenied(mark.status())) mark = std::string(kRefusedMark);
  facts.was_forced = mark.ok();
  facts.was_refused = mark.value_or("") == kRefusedMark;
  return absl::IsNotFound(mark.status()) ? absl::OkStatus() : mark.status();
}

}  // namespace

bool IsForced(const Config& config, const StartFacts& facts) {
  return config.force_new_cluster || IsChosen(facts.failover);
}

absl::StatusOr<StartFacts> Inspect(const Config& config, MemberDisk& disk) {
  // The record comes first, because a chosen member reads its log in another way.
  const absl::StatusOr<FailoverRecord> record = ReadFailover(disk.file_system(), config.MemberDir());
  if (!record.ok()) return record.status();
  StartFacts facts{.failover = *record};
  if (IsChosen(*record)) disk.ForceNewCluster();
  const absl::StatusOr<bool> has_data = HasData(config, IsForced(config, facts), disk);
  if (!has_data.ok()) return has_data.status();
  if (absl::Status read = *has_data ? ReadOwnData(config, disk, facts) : absl::OkStatus(); !read.ok())
    return read;
  const absl::StatusOr<FailoverRecord> removed = ReadFailover(disk.file_system(), RemovedMemberDir(config));
  if (!removed.ok()) return removed.status();
  facts.before_removal = *removed;
  return facts;
}

absl::StatusOr<Config> WithStoredRole(Config config, base::FileSystem& fs) {
  if (!config.read_replica) return config;
  const absl::StatusOr<FailoverRecord> record = ReadFailover(fs, config.MemberDir());
  if (!record.ok()) return record.status();
  config.read_replica = !WasRecovered(*record);
  return config;
}

absl::Status CheckNoMemberRuns(const Config& config, base::FileSystem& fs) {
  for (const std::string& file : {base::JoinPath(config.WalDir(), "lock"),
                                  base::JoinPath(config.SnapDir(), file_name::kEtcdDatabase)}) {
    if (fs.Exists(file).value_or(false) && absl::IsUnavailable(fs.Lock(file).status()))
      return MemberRuns(config);
  }
  return absl::OkStatus();
}

// A recovery also leaves one member, which keeps the options of its cluster. The file of the peers is missing
// or old after a short run, so the data decide.
bool IsAloneSinceFounding(const Config& config) {
  base::FileSystem& fs = base::PosixFileSystem();
  const auto version = ReadDataVersion(fs, config.MemberDir()).value_or(std::nullopt);
  if (!version || version->cluster_id != ClusterIdOf({version->member_id}) ||
      WasRecovered(ReadFailover(fs, config.MemberDir()).value_or(FailoverRecord())))
    return false;
  const std::optional<MemberFacts> data =
      ReadLastData(OldData(config.data_dir, config.WalDir(), !config.wal_dir.empty(), fs), config);
  return data && data->failure.ok() && data->members.size() <= 1;
}

}  // namespace kvd::server
