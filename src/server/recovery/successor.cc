#include "server/recovery/successor.h"

#include <algorithm>
#include <utility>

#include "base/mutant.h"
#include "base/random.h"
#include "base/strings.h"
#include "server/archive/restored_revision.h"
#include "server/bootstrap/bootstrap.h"
#include "server/bootstrap/founding_rules.h"
#include "server/membership/founders.h"
#include "server/membership/history.h"
#include "server/recovery/intersect.h"

namespace kvd::server {
namespace {

// A past that is ahead of the clock by less comes from a recovery just before, and not from a wrong clock.
constexpr int kSecondsOfRecentPast = 60;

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

// As StoreBuilder::RaiseRevision, which raises a store without a write from 0.
int64_t RaisedRevision(int64_t in_backup, int64_t raise) {
  return in_backup == 1 && raise > 0 ? raise : in_backup + std::min(raise, INT64_MAX - in_backup);
}

void AddLineage(const Past& past, int64_t in_backup, int64_t raise, Succession& succession) {
  kvdpb::Standing source = past.source;
  source.set_revision(in_backup);
  for (kvdpb::Stretch& stretch : LineageOf(source)) *succession.add_ancestors() = std::move(stretch);
  succession.set_first_revision(RaisedRevision(in_backup, raise));
}

std::set<std::string> KnownUrls(const Config& member, const Evidence& evidence) {
  std::set<std::string> known = UrlsInSettings(member);
  known.insert(evidence.old_data.peer_urls.begin(), evidence.old_data.peer_urls.end());
  return known;
}

// Whether the data show that the recovery is made on a machine of their cluster. A spare machine may have the data of an
// unrelated one. A machine that the source has dropped counts only if it still has data of the cluster. The data of a
// rehearsal do not count.
bool IsAtHome(const std::vector<std::string>& own_urls, const Evidence& evidence, bool is_own_source) {
  Past source = evidence.source.past, old = evidence.old_data;
  if (!is_own_source) return Intersect(own_urls, old.peer_urls);
  source.Add(evidence.source_archive);
  source.histories.merge(source.superseded);
  if (!old.is_elsewhere) old.histories.merge(old.superseded);
  if (old.is_elsewhere && !source.is_elsewhere) old.histories.clear();
  return HasMemberAt(evidence.source.members, {own_urls.begin(), own_urls.end()}) ||
         Intersect(own_urls, evidence.source_archive.peer_urls) ||
         (Intersect(own_urls, old.peer_urls) && Intersect(old.histories, source.histories));
}

}  // namespace

bool HasMemberAt(const std::vector<Member>& members, const std::set<std::string>& urls) {
  return std::ranges::any_of(members,
                             [&urls](const Member& member) { return Intersect(member.peer_urls, urls); });
}

Past PastOf(const Config& member, const Evidence& evidence, std::vector<std::string> own_urls) {
  std::set<std::string> known = KnownUrls(member, evidence);
  const Past& of_source = evidence.source.past;
  const uint64_t id_in_settings =
      Founders{InitialMembers(member).value_or(std::vector<Member>())}.cluster_id();
  // The cluster may have moved to other machines in a recovery.
  const bool has_left_this_machine =
      Intersect(of_source.superseded, evidence.old_data.histories) ||
      (of_source.cluster_id == id_in_settings && Intersect(of_source.peer_urls, known));
  const bool is_own =
      evidence.is_own_archive || HasMemberAt(evidence.source.members, known) || has_left_this_machine;

  // The first cluster ID stays.
  Past past;
  past.source.set_history(evidence.source.history);
  *past.source.mutable_succession() = evidence.source.succession;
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
    past.has_lost_id = is_own && past.cluster_id == 0;
  }
  past.Add(Past{.cluster_id = id_in_settings});
  past.Add(PastInArchive(evidence.own_timelines, past.cluster_id));
  // The cluster may have grown or shrunk since the recovery that the backup records.
  past.voters = evidence.old_data.voters;
  // Members that join by themselves have that number in their settings. Others have only the backup.
  if (past.voters == 0 && is_own && !evidence.source.members.empty() && !member.HasClusterFile() &&
      !member.library.is_embedded) {
    past.voters = std::max(std::ranges::count(evidence.source.members, false, &Member::is_learner),
                           std::ssize(InitialMembers(member).value_or(std::vector<Member>())));
    past.Add(Past{.voters = of_source.voters});
  }
  // A store without a port has no member to stop, and cannot tell whether it is a copy of one that runs.
  if (past.peer_urls.empty()) past.histories.clear();
  if (own_urls.empty()) own_urls = ToStrings(member.advertise_peer_urls);
  if (!past.histories.empty() && !IsAtHome(own_urls, evidence, is_own)) {
    past.is_elsewhere = true;
    // The new machines of a cluster may go back to a backup from before its move.
    const std::set<std::string>& beside = evidence.old_data.home_urls;
    past.home_urls = Intersect(own_urls, beside) ? beside : std::set<std::string>();
  }
  return past;
}

Past PastOfCopy(const Config& member, const Evidence& evidence) {
  Past past = PastOf(member, evidence);
  const std::vector<std::string> own = ToStrings(member.advertise_peer_urls);
  if (!member.library.join.empty() || !evidence.old_data.peer_urls.empty() ||
      Intersect(own, evidence.source.past.peer_urls))
    return past;
  past.histories.clear();
  past.superseded.clear();
  past.peer_urls.clear();
  past.is_elsewhere = false;
  return past;
}

bool IsLeftBehind(const Config& member, const Evidence& evidence) {
  const std::set<std::string> known = UrlsInSettings(member);
  return !HasMemberAt(evidence.source.members, known) &&
         !evidence.old_data.histories.contains(evidence.source.history) &&
         (evidence.is_own_archive || Intersect(known, evidence.source.past.peer_urls));
}

Succession InheritedSuccession(const Past& past) {
  Succession succession;
  succession.set_cluster_id(past.cluster_id);
  succession.set_is_elsewhere(past.is_elsewhere);
  for (auto history = past.superseded.rbegin();
       history != past.superseded.rend() && succession.claims_size() < kMostHistories; ++history) {
    if (!past.is_elsewhere) succession.add_superseded(*history);
    succession.add_claims()->set_history(*history);
  }
  for (const std::string& url : past.peer_urls) {
    succession.add_peer_urls(url);
    if (past.is_elsewhere && past.home_urls.contains(url)) succession.add_home_urls(url);
  }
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

uint64_t HighestHistory(const Past& past) {
  return std::max(past.histories.empty() ? 0 : *past.histories.rbegin(),
                  past.superseded.empty() ? 0 : *past.superseded.rbegin());
}

Past PastOfFailover(const Config& member, uint64_t cluster_id, const FailoverRecord& record,
                    const Succession& earlier, const std::vector<std::string>& known_at,
                    const std::vector<std::string>& own_urls) {
  Evidence evidence;
  evidence.old_data.Add(Past{.cluster_id = cluster_id, .peer_urls = {known_at.begin(), known_at.end()}});
  evidence.old_data.Add(record);
  evidence.old_data.Add(earlier);
  return PastOf(member, evidence, own_urls);
}

Succession SuccessionOfFailover(const Past& past, const FailoverRecord& record, const Succession& earlier,
                                uint64_t history, int64_t revision) {
  Succession succession = SuccessionAfter(past, history, revision);
  AddFormerMembers(record, succession);
  succession.set_source_revision(earlier.source_revision());
  *succession.mutable_ancestors() = record.ancestors();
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
                                                 uint64_t seed, bool is_copy) {
  const absl::StatusOr<int64_t> chosen = RevisionAfter(std::max(past.revision, in_backup), now);
  if (!given_raise && !chosen.ok()) return chosen.status();
  FirstState state =
      FirstStateOfVoter(past, in_backup, given_raise ? *given_raise : *chosen - in_backup, now);
  state.history =
      MakeHistoryId(std::min(std::max(GenerationOf(HighestHistory(past)), 1U) + 1, kLastGeneration),
                    /*named_late=*/false, base::Random(seed).Next());
  Past claimed = past;
  std::set<uint64_t> originals;
  if (is_copy) {
    // It passes on the claims of recoveries, unless its own data are of one of their histories.
    std::swap(originals, claimed.histories);
    claimed.superseded.erase(past.source.history());
    std::erase_if(originals, [&claimed](uint64_t history) { return claimed.superseded.contains(history); });
    while (std::ssize(originals) > kMostHistories) originals.erase(originals.begin());
  }
  Succession succession = SuccessionAfter(claimed, state.history, chosen.value_or(in_backup));
  succession.set_is_copy(is_copy);
  succession.mutable_originals()->Assign(originals.rbegin(), originals.rend());
  succession.set_source_revision(in_backup);
  AddLineage(past, in_backup, state.raise, succession);
  state.succession = succession.SerializeAsString();
  const failover_event::Restored restored{true, {past.peer_urls.begin(), past.peer_urls.end()}};
  state.failover = After({}, restored).SerializeAsString();
  return state;
}

FirstState FirstStateOfVoter(const Past& past, int64_t in_backup, int64_t raise, archive::WallTime now) {
  FirstState state{.raise = raise, .failover = After({}, failover_event::Restored{}).SerializeAsString()};
  if (raise > 0) state.term = TermAfter(past.term, in_backup + std::min(raise, INT64_MAX - in_backup), now);
  if (past.superseded.empty()) return state;
  Succession succession = InheritedSuccession(past);
  AddLineage(past, in_backup, raise, succession);
  state.succession = succession.SerializeAsString();
  return state;
}

}  // namespace kvd::server
