#include "server/recovery/recovered_member.h"

#include <algorithm>
#include <utility>

#include "base/mutant.h"
#include "base/random.h"
#include "base/strings.h"
#include "server/bootstrap/bootstrap.h"
#include "server/bootstrap/founding_rules.h"
#include "server/membership/epoch.h"
#include "server/membership/initial_members.h"
#include "server/recovery/intersect.h"
#include "server/recovery/replay/restored_revision.h"

namespace kvd::server {
namespace {

// A revision or a term that is ahead of the clock by less comes from a recovery just before, and not from a
// wrong clock.
constexpr int kSecondsOfRecentPast = 60;

// The ID of an initial member follows from its URL, and a backup has the IDs of all members that there have
// been. Today's settings may name more members than the initial members. Returns 0 if it finds none of them.
uint64_t IdOfInitialMembers(const Config& member, const Ancestry& ancestry, const BackupFacts& source) {
  std::set<std::vector<std::string>> candidates = {{base::StrCat(kNoUrl, "peers")}};
  for (const std::string& url : ancestry.peer_urls) candidates.insert({url});
  for (const Member& known : source.members) candidates.insert(known.peer_urls);
  std::vector<uint64_t> initial_members;
  for (const std::vector<std::string>& urls : candidates) {
    const uint64_t id = BootstrapMemberId(urls, member.initial_cluster_token);
    if (source.member_ids.contains(id)) initial_members.push_back(id);
  }
  return initial_members.empty() ? 0 : ClusterIdOf(std::move(initial_members));
}

// As StoreBuilder::RaiseRevision, which raises a store without a write from 0.
int64_t RaisedRevision(int64_t in_backup, int64_t raise) {
  return in_backup == 1 && raise > 0 ? raise : in_backup + std::min(raise, INT64_MAX - in_backup);
}

void AddLineage(const Ancestry& ancestry, int64_t in_backup, int64_t raise, Succession& succession) {
  kvdpb::Standing source = ancestry.source;
  source.set_revision(in_backup);
  for (kvdpb::Stretch& stretch : LineageOf(source)) *succession.add_ancestors() = std::move(stretch);
  succession.set_first_revision(RaisedRevision(in_backup, raise));
}

std::set<std::string> KnownUrls(const Config& member, const Evidence& evidence) {
  std::set<std::string> known = UrlsInSettings(member);
  known.insert(evidence.old_data.peer_urls.begin(), evidence.old_data.peer_urls.end());
  return known;
}

// Whether the data show that the recovery is made on a machine of their cluster. A spare machine may have the
// data of an unrelated one. A machine that the source has dropped counts only if it still has data of the
// cluster. The data of a rehearsal do not count.
bool IsAtHome(const std::vector<std::string>& own_urls, const Evidence& evidence, bool is_own_source) {
  Ancestry source = evidence.source.ancestry, old = evidence.old_data;
  if (!is_own_source) return Intersect(own_urls, old.peer_urls);
  source.Add(evidence.source_archive);
  source.epochs.merge(source.superseded);
  if (!old.is_elsewhere) old.epochs.merge(old.superseded);
  if (old.is_elsewhere && !source.is_elsewhere) old.epochs.clear();
  return HasMemberAt(evidence.source.members, {own_urls.begin(), own_urls.end()}) ||
         Intersect(own_urls, evidence.source_archive.peer_urls) ||
         (Intersect(own_urls, old.peer_urls) && Intersect(old.epochs, source.epochs));
}

}  // namespace

bool HasMemberAt(const std::vector<Member>& members, const std::set<std::string>& urls) {
  return std::ranges::any_of(members,
                             [&urls](const Member& member) { return Intersect(member.peer_urls, urls); });
}

Ancestry AncestryOf(const Config& member, const Evidence& evidence, std::vector<std::string> own_urls) {
  std::set<std::string> known = KnownUrls(member, evidence);
  const Ancestry& of_source = evidence.source.ancestry;
  const uint64_t id_in_settings =
      InitialMemberList{InitialMembers(member).value_or(std::vector<Member>())}.cluster_id();
  // The cluster may have moved to other machines in a recovery.
  const bool has_left_this_machine =
      Intersect(of_source.superseded, evidence.old_data.epochs) ||
      (of_source.cluster_id == id_in_settings && Intersect(of_source.peer_urls, known));
  const bool is_own =
      evidence.is_own_archive || HasMemberAt(evidence.source.members, known) || has_left_this_machine;

  // The first cluster ID stays.
  Ancestry ancestry;
  ancestry.source.set_history(evidence.source.epoch);
  *ancestry.source.mutable_succession() = evidence.source.succession;
  if (is_own) ancestry.Add(evidence.source_archive);
  ancestry.Add(evidence.old_data);
  if (is_own) ancestry.Add(evidence.source.ancestry);
  ancestry.Add(Ancestry{.peer_urls = std::move(known),
                        .revision = evidence.source_archive.revision,
                        .term = evidence.source.ancestry.term});
  for (const archive::Timeline* timeline : evidence.own_timelines) {
    if (ancestry.epochs.contains(timeline->epoch))
      ancestry.Add(Ancestry{.cluster_id = timeline->name.cluster_id});
  }
  if (!member.HasClusterFile()) {
    if (is_own) ancestry.Add(Ancestry{.cluster_id = IdOfInitialMembers(member, ancestry, evidence.source)});
    // The chart's restore does not know whether a release with another name goes on writing this archive.
    if (member.backup_to.empty()) ancestry.Add(Ancestry{.cluster_id = evidence.source_archive.cluster_id});
    ancestry.has_lost_id = is_own && ancestry.cluster_id == 0;
  }
  ancestry.Add(Ancestry{.cluster_id = id_in_settings});
  ancestry.Add(AncestryInArchive(evidence.own_timelines, ancestry.cluster_id));
  // The cluster may have grown or shrunk since the recovery that the backup records.
  ancestry.voters = evidence.old_data.voters;
  // Members that join by themselves have that number in their settings. Others have only the backup.
  if (ancestry.voters == 0 && is_own && !evidence.source.members.empty() && !member.HasClusterFile() &&
      !member.library.is_embedded) {
    ancestry.voters = std::max(std::ranges::count(evidence.source.members, false, &Member::is_learner),
                               std::ssize(InitialMembers(member).value_or(std::vector<Member>())));
    ancestry.Add(Ancestry{.voters = of_source.voters});
  }
  // A store without a port has no member to stop, and cannot tell whether it is a copy of one that runs.
  if (ancestry.peer_urls.empty()) ancestry.epochs.clear();
  if (own_urls.empty()) own_urls = ToStrings(member.advertise_peer_urls);
  if (!ancestry.epochs.empty() && !IsAtHome(own_urls, evidence, is_own)) {
    ancestry.is_elsewhere = true;
    if (Intersect(own_urls, of_source.peer_urls)) {
      ancestry.listed_at_dropped.insert(ancestry.epochs.begin(), ancestry.epochs.end());
      ancestry.listed_at_dropped.insert(ancestry.superseded.begin(), ancestry.superseded.end());
    }
    // The new machines of a cluster may go back to a backup from before its move.
    const std::set<std::string>& beside = evidence.old_data.home_urls;
    ancestry.home_urls = Intersect(own_urls, beside) ? beside : std::set<std::string>();
  }
  return ancestry;
}

Ancestry AncestryOfCopy(const Config& member, const Evidence& evidence) {
  Ancestry ancestry = AncestryOf(member, evidence);
  const std::vector<std::string> own = ToStrings(member.advertise_peer_urls);
  if (!member.library.join.empty() || !evidence.old_data.peer_urls.empty() ||
      Intersect(own, evidence.source.ancestry.peer_urls))
    return ancestry;
  ancestry.epochs.clear();
  ancestry.superseded.clear();
  ancestry.peer_urls.clear();
  ancestry.is_elsewhere = false;
  return ancestry;
}

bool IsLeftBehind(const Config& member, const Evidence& evidence) {
  const std::set<std::string> known = UrlsInSettings(member);
  return !HasMemberAt(evidence.source.members, known) &&
         !evidence.old_data.epochs.contains(evidence.source.epoch) &&
         (evidence.is_own_archive || Intersect(known, evidence.source.ancestry.peer_urls));
}

Succession InheritedSuccession(const Ancestry& ancestry) {
  Succession succession;
  succession.set_cluster_id(ancestry.cluster_id);
  succession.set_is_elsewhere(ancestry.is_elsewhere);
  for (auto epoch = ancestry.superseded.rbegin();
       epoch != ancestry.superseded.rend() && succession.claims_size() < kMostEpochs; ++epoch) {
    Succession::Claim& claim = *succession.add_claims();
    claim.set_history(*epoch);
    if (ancestry.is_elsewhere && !ancestry.listed_at_dropped.contains(*epoch))
      claim.set_counts_at_dropped("yes");
  }
  for (const std::string& url : ancestry.peer_urls) {
    succession.add_peer_urls(url);
    if (ancestry.is_elsewhere && ancestry.home_urls.contains(url)) succession.add_home_urls(url);
  }
  return succession;
}

Succession SuccessionAfter(Ancestry ancestry, uint64_t epoch, int64_t revision) {
  ancestry.superseded.merge(ancestry.epochs);
  Succession succession = InheritedSuccession(ancestry);
  succession.set_history(epoch);
  succession.set_revision(revision);
  succession.set_voters(ancestry.voters);
  return succession;
}

uint64_t HighestEpoch(const Ancestry& ancestry) {
  return std::max(ancestry.epochs.empty() ? 0 : *ancestry.epochs.rbegin(),
                  ancestry.superseded.empty() ? 0 : *ancestry.superseded.rbegin());
}

Ancestry AncestryOfFailover(const Config& member, uint64_t cluster_id, const FailoverRecord& record,
                            const Succession& earlier, const std::vector<std::string>& known_at,
                            const std::vector<std::string>& own_urls) {
  Evidence evidence;
  evidence.old_data.Add(Ancestry{.cluster_id = cluster_id, .peer_urls = {known_at.begin(), known_at.end()}});
  evidence.old_data.Add(record);
  evidence.old_data.Add(earlier);
  // A side that this member takes back does not weaken the claims that it has had itself.
  Ancestry before;
  before.Add(earlier);
  for (const uint64_t epoch : before.superseded) {
    if (!before.listed_at_dropped.contains(epoch)) evidence.old_data.listed_at_dropped.erase(epoch);
  }
  return AncestryOf(member, evidence, own_urls);
}

Succession SuccessionOfFailover(const Ancestry& ancestry, const FailoverRecord& record,
                                const Succession& earlier, uint64_t epoch, int64_t revision) {
  Succession succession = SuccessionAfter(ancestry, epoch, revision);
  AddFormerMembers(record, succession);
  succession.set_source_revision(earlier.source_revision());
  *succession.mutable_ancestors() = record.ancestors();
  return succession;
}

// A large margin beyond the clock would put this epoch ahead of a later recovery that does not know it.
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

RestoredIdentity RecoveredIdentity(const Config& member, const Ancestry& ancestry, uint64_t seed) {
  Member own;
  own.name = member.name;
  own.peer_urls = ToStrings(member.advertise_peer_urls);
  // With the ID of an initial member, members of a later restore on each machine would take it for one of
  // them.
  own.id = base::Random(seed).Split("member").Between(1, INT64_MAX);
  return {own.id, ancestry.cluster_id, {own}, member.HasClusterFile()};
}

absl::StatusOr<FirstState> FirstStateOfRecoveredMember(const Ancestry& ancestry, int64_t in_backup,
                                                       std::optional<int64_t> given_raise,
                                                       archive::WallTime now, uint64_t seed, bool is_copy) {
  const absl::StatusOr<int64_t> chosen = RevisionAfter(std::max(ancestry.revision, in_backup), now);
  if (!given_raise && !chosen.ok()) return chosen.status();
  FirstState state =
      FirstStateOfVoter(ancestry, in_backup, given_raise ? *given_raise : *chosen - in_backup, now);
  state.epoch = MakeEpochId(std::min(std::max(GenerationOf(HighestEpoch(ancestry)), 1U) + 1, kLastGeneration),
                            /*named_late=*/false, base::Random(seed).Next());
  Ancestry claimed = ancestry;
  std::set<uint64_t> originals;
  if (is_copy) {
    // It passes on the claims of recoveries, unless its own data are of one of their epochs.
    std::swap(originals, claimed.epochs);
    claimed.superseded.erase(ancestry.source.history());
    std::erase_if(originals, [&claimed](uint64_t epoch) { return claimed.superseded.contains(epoch); });
    while (std::ssize(originals) > kMostEpochs) originals.erase(originals.begin());
  }
  Succession succession = SuccessionAfter(claimed, state.epoch, chosen.value_or(in_backup));
  succession.set_is_copy(is_copy);
  succession.mutable_originals()->Assign(originals.rbegin(), originals.rend());
  succession.set_source_revision(in_backup);
  AddLineage(ancestry, in_backup, state.raise, succession);
  state.succession = succession.SerializeAsString();
  const failover_event::Restored restored{true, {ancestry.peer_urls.begin(), ancestry.peer_urls.end()}};
  state.failover = After({}, restored).SerializeAsString();
  return state;
}

FirstState FirstStateOfVoter(const Ancestry& ancestry, int64_t in_backup, int64_t raise,
                             archive::WallTime now) {
  FirstState state{.raise = raise, .failover = After({}, failover_event::Restored{}).SerializeAsString()};
  if (raise > 0)
    state.term = TermAfter(ancestry.term, in_backup + std::min(raise, INT64_MAX - in_backup), now);
  if (ancestry.superseded.empty()) return state;
  Succession succession = InheritedSuccession(ancestry);
  AddLineage(ancestry, in_backup, raise, succession);
  state.succession = succession.SerializeAsString();
  return state;
}

}  // namespace kvd::server
