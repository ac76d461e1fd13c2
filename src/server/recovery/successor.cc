#include "server/recovery/successor.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/executor.h"
#include "base/log.h"
#include "base/mutant.h"
#include "base/random.h"
#include "base/strings.h"
#include "server/archive/restored_revision.h"
#include "server/disk/log_start.h"
#include "server/membership/founders.h"
#include "server/membership/history.h"
#include "server/restore/former_directories.h"

namespace kvd::server {
namespace {

// Each notice carries them, and a program may restore its store at every start.
constexpr int kMostSuperseded = 100;
// A past that is ahead of the clock by less comes from a recovery just before, and not from a wrong clock.
constexpr int kSecondsOfRecentPast = 60;

std::set<std::string> UrlsInSettings(const Config& member) {
  std::set<std::string> urls(member.listed_peers.begin(), member.listed_peers.end());
  const auto add = [&urls](const Urls& more) {
    for (const Url& url : more) urls.insert(url.ToString());
  };
  add(member.advertise_peer_urls);
  add(member.library.join);
  for (const auto& [name, listed] : ParseInitialCluster(member.initial_cluster).value_or(UrlsMap()))
    add(listed);
  return urls;
}

bool HasMemberAt(const std::vector<Member>& members, const std::set<std::string>& urls) {
  return std::ranges::any_of(members, [&urls](const Member& member) {
    return std::ranges::find_first_of(member.peer_urls, urls) != member.peer_urls.end();
  });
}

// The ID of a founder follows from its URL, and a backup has the IDs of all members that there have been. Today's
// settings may name more members than the founders. Returns 0 if no founder is found.
uint64_t IdOfFounders(const Config& member, const Past& past, const BackupFacts& source) {
  std::set<std::vector<std::string>> candidates = {{base::StrCat(kNoUrl, "peers")}};
  for (const std::string& url : past.peer_urls) candidates.insert({url});
  for (const Member& known : source.members) candidates.insert(known.peer_urls);
  std::vector<uint64_t> founders;
  for (const std::vector<std::string>& urls : candidates) {
    const uint64_t id = BootstrapMemberId(urls, member.initial_cluster_token);
    if (source.member_ids.contains(id)) founders.push_back(id);
  }
  return founders.empty() ? 0 : ClusterIdOf(std::move(founders));
}

FailoverRecord RecordOfRestore() {
  FailoverRecord record;
  record.set_state(FailoverRecord::SUCCESSOR);
  record.set_is_restored(true);
  return record;
}

}  // namespace

Past PastOf(const Config& member, const Evidence& evidence) {
  std::set<std::string> known = UrlsInSettings(member);
  known.insert(evidence.old_data.peer_urls.begin(), evidence.old_data.peer_urls.end());
  const bool is_own = evidence.is_own_archive || HasMemberAt(evidence.source.members, known);

  // The first cluster ID stays.
  Past past{.source_history = evidence.source.history};
  if (is_own) past.Add(evidence.source_archive);
  past.Add(evidence.old_data);
  if (is_own) past.Add(evidence.source.past);
  past.Add(Past{.peer_urls = std::move(known),
                .revision = evidence.source_archive.revision,
                .term = evidence.source.past.term});
  for (const archive::Timeline* timeline : evidence.own_timelines) {
    if (past.histories.contains(timeline->history)) past.Add(Past{.cluster_id = timeline->name.cluster_id});
  }
  if (!member.HasClusterFile()) {
    if (is_own) past.Add(Past{.cluster_id = IdOfFounders(member, past, evidence.source)});
    // The chart's restore does not know whether a release with another name goes on writing this archive.
    if (member.backup_to.empty()) past.Add(Past{.cluster_id = evidence.source_archive.cluster_id});
  }
  past.Add(Past{.cluster_id = Founders{InitialMembers(member).value_or(std::vector<Member>())}.cluster_id()});
  past.Add(PastInArchive(evidence.own_timelines, past.cluster_id));
  // The cluster may have grown or shrunk since the recovery that the backup records.
  past.voters = evidence.old_data.voters;
  // A store without a port has no member to stop, and cannot tell whether it is a copy of one that runs.
  if (past.peer_urls.empty()) past.histories.clear();
  return past;
}

Succession InheritedSuccession(const Past& past) {
  Succession succession;
  succession.set_cluster_id(past.cluster_id);
  for (auto history = past.superseded.rbegin();
       history != past.superseded.rend() && succession.superseded_size() < kMostSuperseded; ++history)
    succession.add_superseded(*history);
  for (const std::string& url : past.peer_urls) succession.add_peer_urls(url);
  return succession;
}

Succession SuccessionAfter(Past past, uint64_t history, int64_t revision) {
  past.superseded.merge(past.histories);
  Succession succession = InheritedSuccession(past);
  succession.set_history(history);
  succession.set_revision(revision);
  succession.set_voters(past.voters);
  return succession;
}

// A large margin beyond the clock would put this history ahead of a later recovery that does not know it.
absl::StatusOr<int64_t> RevisionAfter(int64_t highest, archive::WallTime now) {
  const int64_t by_clock = archive::RevisionByClock(highest, now);
  if (by_clock > 0 && highest < by_clock + kSecondsOfRecentPast * archive::kRevisionsPerSecond)
    return std::max(by_clock, highest + archive::kRevisionsPerSecond);
  const absl::StatusOr<int64_t> raise = archive::RaiseByClock(highest, highest, now);
  return raise.ok() ? highest + *raise : raise;
}

raft::Term TermAfter(uint64_t highest, int64_t revision, archive::WallTime now) {
  constexpr uint64_t kUnseenElections = 100;
  if (KVD_MUTANT("recovery_lowers_term")) return raft::Term(1);
  const int64_t reached =
      std::max(archive::RevisionByClock(0, now), revision < archive::kFifteenDigits ? revision : 0);
  const auto by_clock = static_cast<uint64_t>(reached / archive::kRevisionsPerSecond);
  return raft::Term(highest < by_clock + kSecondsOfRecentPast ? std::max(by_clock, highest + 1)
                                                              : highest + kUnseenElections);
}

absl::StatusOr<std::string> FindQuorum(const Config& member, uint64_t cluster_id, std::set<std::string> urls,
                                       const BootstrapEnvironment& environment) {
  const std::vector<std::string> joined = ToStrings(member.library.join);
  const std::vector<std::string> own = ToStrings(member.advertise_peer_urls);
  for (const std::string& url : own) urls.erase(url);
  const Duration election = std::chrono::milliseconds(member.election_timeout_ms);
  for (const std::string& url : urls) {
    const absl::StatusOr<RemoteCluster> cluster =
        environment.fetch_cluster({url}, std::chrono::seconds(1) + election);
    // Another cluster may have got the address of a former member.
    if (cluster.ok() && cluster->cluster_id != cluster_id && std::ranges::count(joined, url) == 0 &&
        !HasMemberAt(cluster->members, std::set(own.begin(), own.end())))
      continue;
    absl::Status read = cluster.status();
    // If this member has led until now, the others first need an election, or two.
    if (read.ok()) read = environment.read_with_quorum({url}, std::chrono::seconds(1) + 4 * election);
    if (absl::IsCancelled(read)) return read;
    if (read.ok()) return url;
  }
  return "";
}

absl::Status CheckNoQuorum(const Config& member, const Past& past, GoOn go_on) {
  const absl::StatusOr<BootstrapEnvironment> network = SystemBootstrapEnvironment(member);
  if (!network.ok()) return network.status();
  absl::StatusOr<std::string> url = "";
  for (auto next = past.peer_urls.begin(); next != past.peer_urls.end() && url.ok() && url->empty(); ++next) {
    const absl::Status wanted = go_on();
    url = wanted.ok() ? FindQuorum(member, past.cluster_id, {*next}, *network) : wanted;
  }
  if (!url.ok() || url->empty()) return url.status();
  return absl::FailedPreconditionError(base::StrCat(
      "the member at ", *url,
      " has a quorum, and a recovery would split its cluster. Nothing has changed. A member joins a running "
      "cluster without a recovery (\"A disk is lost\" in docs/recovery.md). To replace the data of the whole "
      "cluster, stop all members first"));
}

RestoredIdentity SuccessorIdentity(const Config& member, const Past& past, uint64_t seed) {
  Member own;
  own.name = member.name;
  own.peer_urls = ToStrings(member.advertise_peer_urls);
  // With the ID of a founder, members of a later restore on each machine would take it for one of them.
  own.id = base::Random(seed).Split("member").Between(1, INT64_MAX);
  return {own.id, past.cluster_id, {own}, member.HasClusterFile()};
}

absl::StatusOr<FirstState> FirstStateOfSuccessor(const Past& past, int64_t in_backup,
                                                 std::optional<int64_t> given_raise, archive::WallTime now,
                                                 uint64_t seed) {
  const absl::StatusOr<int64_t> chosen = RevisionAfter(std::max(past.revision, in_backup), now);
  if (!given_raise && !chosen.ok()) return chosen.status();
  FirstState state =
      FirstStateOfVoter(past, in_backup, given_raise ? *given_raise : *chosen - in_backup, now);
  Succession succession = SuccessionAfter(past, 0, chosen.value_or(in_backup));
  const uint32_t generation = succession.superseded().empty() ? 1 : GenerationOf(succession.superseded(0));
  state.history = MakeHistoryId(std::min(generation + 1, kLastGeneration), /*named_late=*/false,
                                base::Random(seed).Next());
  succession.set_history(state.history);
  succession.set_source_history(past.source_history);
  succession.set_source_revision(in_backup);
  state.succession = succession.SerializeAsString();
  FailoverRecord record = RecordOfRestore();
  record.set_is_tentative(true);
  *record.mutable_old_urls() = succession.peer_urls();
  state.failover = record.SerializeAsString();
  return state;
}

FirstState FirstStateOfVoter(const Past& past, int64_t in_backup, int64_t raise, archive::WallTime now) {
  FirstState state{.raise = raise, .failover = RecordOfRestore().SerializeAsString()};
  if (raise > 0) state.term = TermAfter(past.term, in_backup + std::min(raise, INT64_MAX - in_backup), now);
  if (!past.superseded.empty()) state.succession = InheritedSuccession(past).SerializeAsString();
  return state;
}

absl::StatusOr<int64_t> FailOverStopped(const Config& member, GoOn go_on) {
  base::ThreadExecutor apply("apply"), background("background");
  DiskOptions disk = DiskOptionsFor(member.data_dir, member.wal_dir);
  disk.settings.max_learners = member.max_learners;
  const std::optional<MemberFacts> facts =
      ReadMemberFacts(disk, *base::NewStoreFileSystem(), {apply, background});
  if (!facts)
    return absl::FailedPreconditionError(member.data_dir + " has no data on which a member has served");
  if (!facts->failure.ok()) return facts->failure;
  const auto own = std::ranges::find(facts->members, facts->member_id, &Member::id);
  if (facts->history == 0 || own == facts->members.end() || own->client_urls.empty())
    return absl::FailedPreconditionError(
        "this member cannot take over: it was removed, or has never caught up with its cluster");
  base::FileSystem& fs = base::PosixFileSystem();
  const absl::StatusOr<std::unique_ptr<base::FileLock>> lock = LockLog(fs, member.WalDir());
  if (!lock.ok()) return lock.status();
  const absl::StatusOr<FailoverRecord> record = ReadFailover(fs, member.MemberDir());
  if (!record.ok()) return record.status();
  if (record->state() >= FailoverRecord::SUPERSEDED && !record->is_tentative()) {
    return absl::FailedPreconditionError(FailoverMessage(*record) +
                                         ". They lack all writes since then, so take a member of that "
                                         "cluster, its archive or a backup. If all of "
                                         "these are lost, start this member once with --force-new-cluster");
  }
  absl::Status status = CheckNoQuorum(member, PastOf(member, {.source = {}, .old_data = facts->past}), go_on);
  status.Update(go_on());
  // The logs of the other members are unknown, so they all keep their data.
  if (status.ok())
    status = WriteFailover(fs, member.MemberDir(),
                           PendingFailover(*record, facts->members, own->id, facts->history, {}));
  if (!status.ok()) return status;
  KVD_LOG(kWarn, base::StrCat("the next start of this member takes over; any writes after revision ",
                              facts->revision, " are dropped"));
  return facts->revision;
}

}  // namespace kvd::server
