#include "server/recovery/ancestry.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/executor.h"
#include "server/archive/epochs.h"
#include "server/disk/data_version.h"
#include "server/disk/epoch_state.h"
#include "server/disk/log_membership.h"
#include "server/disk/log_records.h"
#include "server/disk/member_disk.h"
#include "server/lease/lease_record.h"
#include "server/membership/peers_file.h"
#include "server/membership/renamed_data/renames.h"
#include "server/recovery/quiet_log.h"
#include "server/recovery/restore/former_directories.h"
#include "server/replica/succession_row.h"
#include "storage/image/image_reader.h"
#include "wal/wal.h"

namespace kvd::server {
namespace {

constexpr std::string_view kAuthRevisionKey = "authRevision";
constexpr std::string_view kAuthSwitchKey = "authEnabled";
constexpr std::string_view kSwitchedOn = "\1";

uint64_t StoredNumber(std::string_view value) {
  return value.size() == sizeof(uint64_t) ? base::LoadBigEndian64(value.data()) : 0;
}

void NoteRow(std::string_view bucket, std::string_view key, std::string_view value, BackupFacts& facts) {
  if (bucket == "auth" && key == kAuthRevisionKey) facts.auth_revision = StoredNumber(value);
  if (bucket == "auth" && key == kAuthSwitchKey) facts.has_auth_on = value == kSwitchedOn;
  if (bucket == "meta" && key == "term") facts.ancestry.term = StoredNumber(value);
  if (bucket.starts_with("members")) facts.member_ids.insert(ParseHexId(key).value_or(0));
  if (bucket == "members") {
    if (absl::StatusOr<Member> member = MemberFromJson(value); member.ok())
      facts.members.push_back(*std::move(member));
  } else if (bucket == "lease") {
    const LeaseRecord lease = DecodeLeaseRecord(value).value_or(LeaseRecord());
    facts.epoch = std::max(facts.epoch, EpochOfLease(lease.id, lease.ttl_s));
  } else if (bucket == "cluster" && key == kSuccessionKey) {
    if (!facts.succession.ParseFromString(std::string(value))) facts.succession.Clear();
    facts.ancestry.Add(facts.succession);
  }
}

// The store is on trial, so it keeps the effect of the entries in memory.
absl::Status ReplayInMemory(MemberDisk::Contents contents, int64_t max_learners,
                            const RecoveryExecutors& executors, MemberFacts& facts) {
  const storage::Store& store = *contents.store;
  std::vector<raft::Entry> entries;
  uint64_t commit = 0;
  if (contents.log != nullptr) {
    commit = contents.log->hard_state.commit;
    facts.member_id = contents.member_id;
    facts.ancestry.Add(Ancestry{.cluster_id = contents.cluster_id, .term = contents.log->hard_state.term});
    entries = FromWal(contents.log->entries);
    std::erase_if(entries, [&](const raft::Entry& entry) { return entry.index <= store.applied().index; });
    entries = RemoveReplaced(std::move(entries), raft::Term(store.applied().term));
  }
  OfflineMachine machine(std::move(contents.store), executors, max_learners);
  absl::Status status = machine.Load();
  if (contents.log == nullptr) status.Update(absl::DataLossError("the log is missing"));
  if (contents.source == MemberDisk::Source::kLog)
    status.Update(absl::DataLossError("the database is missing"));
  if (!entries.empty() && entries.front().index != store.applied().index + 1)
    status.Update(absl::DataLossError("the log does not continue the database"));
  const auto apply = [&](std::vector<raft::Entry> some) {
    if (status.ok() && !some.empty() && !machine.TryApply(std::move(some)))
      status = absl::DataLossError("the database cannot apply the log");
  };
  const auto open =
      std::ranges::find_if(entries, [commit](const raft::Entry& entry) { return entry.index > commit; });
  apply({std::make_move_iterator(entries.begin()), std::make_move_iterator(open)});
  facts.committed_revision = store.current_revision();
  apply({std::make_move_iterator(open), std::make_move_iterator(entries.end())});

  facts.revision = store.current_revision();
  if (std::string value; store.GetTable(storage::Table::kAuth, kAuthRevisionKey, &value))
    facts.auth_revision = StoredNumber(value);
  facts.has_auth_on = HasAuthOn(store);
  if (facts.epoch == 0) facts.epoch = NewestEpochIn(store);
  facts.members = MembersIn(store).members;
  facts.ancestry.Add(facts.members);
  facts.ancestry.Add(Ancestry{.revision = facts.revision,
                              .term = store.applied().term,
                              .voters = std::ranges::count(facts.members, false, &Member::is_learner)});
  facts.succession = SuccessionIn(store, facts.ancestry.cluster_id);
  facts.ancestry.Add(facts.succession);
  return store.damage().empty() ? status : absl::DataLossError(store.damage());
}

}  // namespace

void Ancestry::Add(const Ancestry& other) {
  if (cluster_id == 0) cluster_id = other.cluster_id;
  epochs.insert(other.epochs.begin(), other.epochs.end());
  superseded.insert(other.superseded.begin(), other.superseded.end());
  epochs.erase(0);
  superseded.erase(0);
  for (const std::string& url : other.peer_urls) {
    if (!url.starts_with(kNoUrl)) peer_urls.insert(url);
  }
  is_elsewhere = is_elsewhere || other.is_elsewhere;
  home_urls.insert(other.home_urls.begin(), other.home_urls.end());
  listed_at_dropped.insert(other.listed_at_dropped.begin(), other.listed_at_dropped.end());
  revision = std::max(revision, other.revision);
  term = std::max(term, other.term);
  // With fewer than three voters, an earlier recovery may be unfinished.
  if (voters < 3) voters = std::max(voters, other.voters);
}

void Ancestry::Add(const Succession& succession) {
  Add(Ancestry{
      .cluster_id = succession.cluster_id(),
      .epochs = {succession.history()},
      .superseded = SupersededIn(succession),
      .peer_urls = std::set<std::string>(succession.peer_urls().begin(), succession.peer_urls().end()),
      .revision = succession.revision(),
      .voters = succession.voters(),
      .is_elsewhere = succession.is_elsewhere()});
  home_urls.insert(succession.home_urls().begin(), succession.home_urls().end());
  epochs.insert(succession.originals().begin(), succession.originals().end());
  if (!succession.is_elsewhere()) return;
  listed_at_dropped.insert(succession.originals().begin(), succession.originals().end());
  for (const Succession::Claim& claim : succession.claims()) {
    if (claim.counts_at_dropped().empty()) listed_at_dropped.insert(claim.history());
  }
}

void Ancestry::Add(const FailoverRecord& record) {
  for (const FailoverRecord::Former& former : record.former()) {
    superseded.insert(former.history());
    peer_urls.insert(former.peer_urls().begin(), former.peer_urls().end());
    home_urls.insert(former.peer_urls().begin(), former.peer_urls().end());
  }
  peer_urls.insert(record.successor_urls().begin(), record.successor_urls().end());
  peer_urls.insert(record.standing().voter_urls().begin(), record.standing().voter_urls().end());
  epochs.insert(record.standing().history());
  if (!record.ancestors().empty()) epochs.insert(record.ancestors().rbegin()->history());
  Add(Ancestry{.voters = record.voters()});
  Add(record.standing().succession());
}

void Ancestry::Add(const std::vector<Member>& members) {
  for (const Member& member : members) {
    const std::set<std::string> urls(member.peer_urls.begin(), member.peer_urls.end());
    Add(Ancestry{.peer_urls = urls, .home_urls = urls});
  }
}

bool HasAuthOn(const storage::Store& store) {
  std::string value;
  return store.GetTable(storage::Table::kAuth, kAuthSwitchKey, &value) && value == kSwitchedOn;
}

absl::StatusOr<BackupFacts> ReadBackupFacts(const base::File& backup) {
  const auto reader = storage::image::ImageReader::Open(backup);
  if (!reader.ok()) return reader.status();
  BackupFacts facts;
  for (const char* bucket : {"auth", "cluster", "lease", "members", "members_removed", "meta"}) {
    const absl::Status read = (*reader)->ForEach(bucket, [&](std::string_view key, std::string_view value) {
      NoteRow(bucket, key, value, facts);
      return absl::OkStatus();
    });
    if (!read.ok() && !absl::IsNotFound(read)) return read;
  }
  facts.ancestry.Add(facts.members);
  facts.ancestry.Add(Ancestry{.epochs = {facts.epoch}});
  return facts;
}

Ancestry AncestryInArchive(const std::vector<const archive::Timeline*>& timelines, uint64_t cluster_id) {
  Ancestry ancestry;
  for (const archive::Timeline* timeline : timelines) {
    ancestry.Add(Ancestry{.revision = timeline->highest_revision()});
    if (timeline->name.cluster_id != cluster_id) continue;
    ancestry.cluster_id = cluster_id;
    if (!archive::ChoicesBeside(*timeline, timelines).empty()) continue;
    const std::vector<uint64_t>& superseded = timeline->writer.superseded;
    ancestry.Add(
        Ancestry{.epochs = {timeline->epoch}, .superseded = std::set(superseded.begin(), superseded.end())});
  }
  return ancestry;
}

void AddOwnRecord(const FailoverRecord& record, Ancestry& ancestry) {
  ancestry.Add(record);
  // A recovery that has not taken effect, or has shut down, has superseded no member.
  if (AwaitsFirstService(record) || PhaseOf(record) == FailoverPhase::kCancelled || record.is_newer_history())
    ancestry.epochs.merge(std::exchange(ancestry.superseded, {}));
}

std::optional<MemberFacts> ReadMemberFacts(const DiskOptions& disk, base::FileSystem& fs,
                                           const RecoveryExecutors& executors) {
  const DataVersion version =
      ReadDataVersion(fs, disk.member_dir).value_or(std::nullopt).value_or(DataVersion());
  const FailoverRecord record = ReadFailover(fs, disk.member_dir).value_or(FailoverRecord());
  const EpochState epoch = version.epoch.value_or(EpochState());
  const bool has_data = version.member_id != 0 || fs.Exists(disk.backend_dir).value_or(true) ||
                        fs.Exists(base::JoinPath(disk.snap_dir, file_name::kEtcdDatabase)).value_or(true);
  if (!has_data || version.is_restored || (epoch.blank && epoch.origin != 0) ||
      (record.is_restored() && record.is_tentative()))
    return std::nullopt;

  MemberFacts facts;
  facts.member_dir = disk.member_dir;
  facts.epoch = epoch.id;
  facts.is_superseded = HasShutDown(record);
  facts.ancestry.cluster_id = version.cluster_id;
  DiskOptions options = disk;
  options.may_drop_v2_data = true;
  MemberDisk member(std::move(options), fs, executors.background);
  absl::StatusOr<MemberDisk::Contents> contents = member.Read();
  facts.failure = contents.status();
  if (absl::IsDataLoss(facts.failure)) contents = member.Read(/*salvage=*/true);
  if (contents.ok())
    facts.failure.Update(ReplayInMemory(*std::move(contents), disk.settings.max_learners, executors, facts));
  facts.ancestry.Add(Ancestry{.epochs = {facts.epoch}});
  facts.ancestry.Add(ReadPeers(fs, disk.member_dir));
  AddOwnRecord(record, facts.ancestry);
  return facts;
}

std::optional<MemberFacts> ReadLastData(const OldData& old, const Config& settings) {
  const QuietLog quiet(settings, base::LogLevel::kError);
  base::ThreadExecutor apply("apply"), background("background");
  const auto read = [&](DiskOptions disk) {
    disk.settings.max_learners = settings.max_learners;
    return ReadMemberFacts(disk, *base::NewStoreFileSystem(), {apply, background});
  };
  const std::vector<OldData::Place> places = old.Places();
  std::optional<MemberFacts> last;
  for (const OldData::Place& place : places) {
    last = read(DiskOptionsFor(place.data_dir, place.wal_dir));
    if (last && &place == places.data()) return last;
    if (last) break;
  }
  base::FileSystem& fs = base::PosixFileSystem();
  std::vector<std::string> logs = {""};
  if (!settings.wal_dir.empty()) {
    logs = RenamedLogs(fs, settings.wal_dir);
    logs.push_back(settings.wal_dir);  // the operator may have moved only "member"
  }
  for (const std::string& member : RenamedMembers(fs, places.front().data_dir)) {
    std::optional<MemberFacts> aside;
    for (auto log = logs.begin(); log != logs.end() && !(aside && aside->failure.ok()); ++log) {
      std::optional<MemberFacts> facts = read(DiskOptionsIn(member, *log));
      if (!aside || (facts && facts->failure.ok())) aside = std::move(facts);
    }
    if (aside && (!last || aside->revision > last->revision)) last = std::move(aside);
  }
  return last;
}

}  // namespace kvd::server
