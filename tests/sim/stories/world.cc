#include "world.h"

#include <algorithm>
#include <bit>
#include <map>
#include <set>
#include <tuple>

#include "absl/container/flat_hash_map.h"
#include "absl/container/node_hash_map.h"
#include "absl/strings/str_replace.h"
#include "base/strings.h"
#include "server/bootstrap/founding_rules.h"
#include "server/membership/epoch.h"
#include "server/membership/initial_members.h"
#include "server/recovery/quorum_search.h"
#include "server/recovery/recovered_member.h"
#include "server/recovery/split_brain.h"
#include "server/replica/succession_row.h"
#include "server/start/identity_check.h"

namespace kvd::stories {
namespace {

namespace event = server::failover_event;
using server::FailoverPhase;
using server::FailoverRecord;
using server::Succession;

constexpr int kInitialMembers = 3;
constexpr int kMostWrites = 16;
constexpr uint64_t kShuffle = 0x4f1bbcdd;  // so that the IDs of one generation do not rise with the time
// The same for restores: the second one gets a lower ID than the first, and the third a higher one.
constexpr uint64_t kFirstSeed = 4;
constexpr int64_t kHourMs = 3'600'000;
constexpr int64_t kYear2027Ms = 1'798'761'600'000;

template <typename Message>
const Message* Shared(const Message& message) {
  static std::map<std::string, Message> all;
  return &all.try_emplace(message.SerializeAsString(), message).first->second;
}

void Record(Data& data, const server::FailoverEvent& happened) {
  data.record = Shared(server::After(*data.record, happened));
}

std::string UrlOf(int machine) {
  return {'h', 't', 't', 'p', ':', '/', '/', static_cast<char>('a' + machine), ':', '1'};
}

int MachineAt(const std::string& url) {
  return url[url.size() - 3] - 'a';
}

MachineSet MachinesAt(const auto& urls) {
  MachineSet set = 0;
  for (const std::string& url : urls) set |= 1U << MachineAt(url);
  return set;
}

std::vector<server::Member> MembersAt(MachineSet set) {
  std::vector<server::Member> members;
  for (int machine = 0; machine < kMostMachines; ++machine) {
    if (!Has(set, machine)) continue;
    server::Member& member = members.emplace_back();
    member.id = static_cast<uint64_t>(machine) + 1;
    member.name = "member";
    member.peer_urls = member.client_urls = {UrlOf(machine)};
  }
  return members;
}

const server::Config& SettingsOf(int machine) {
  static const std::array<server::Config, kMostMachines> all = [] {
    std::array<server::Config, kMostMachines> made;
    for (int i = 0; i < kMostMachines; ++i) {
      made[i] = server::DefaultConfig();
      made[i].advertise_peer_urls = server::ParseUrlList(UrlOf(i)).value();
      made[i].listen_peer_urls = made[i].advertise_peer_urls;
      made[i].initial_cluster = "member=" + UrlOf(i);
      for (int listed = 0; listed < kInitialMembers; ++listed) made[i].listed_peers.push_back(UrlOf(listed));
    }
    return made;
  }();
  return all[machine];
}

// As under kubeadm, the first machine gets the ID of the first cluster again.
uint64_t IdOfClusterFoundedAt(int machine) {
  return server::InitialMemberList{server::InitialMembers(SettingsOf(machine)).value()}.cluster_id();
}

Data EmptyData(uint8_t number, uint64_t cluster_id, MachineSet voters) {
  return {.epoch = MakeEpochId(1, /*named_late=*/false, number),
          .cluster_id = cluster_id,
          .revision = 1,
          .succession = Shared(Succession()),
          .record = Shared(FailoverRecord()),
          .voters = static_cast<uint8_t>(voters),
          .number = number,
          .own = static_cast<uint8_t>(voters)};
}

// As ReadMemberFacts.
server::Ancestry AncestryIn(const Data& data) {
  server::Ancestry ancestry;
  if (data.epoch == 0 || (data.record->is_restored() && data.record->is_tentative())) return ancestry;
  ancestry.Add({.cluster_id = data.cluster_id, .epochs = {data.epoch}, .revision = data.revision});
  ancestry.Add(MembersAt(data.voters));
  ancestry.Add(*data.succession);
  server::AddOwnRecord(*data.record, ancestry);
  return ancestry;
}

Data Restored(int machine, const Data& old, const Data& backup, int64_t now, uint8_t number, bool is_copy) {
  server::Evidence evidence{.source = {}, .old_data = AncestryIn(old)};
  evidence.source.members = MembersAt(backup.voters);
  evidence.source.epoch = backup.epoch;
  evidence.source.succession = *backup.succession;
  evidence.source.ancestry.Add({.cluster_id = backup.cluster_id, .epochs = {backup.epoch}});
  evidence.source.ancestry.Add(evidence.source.members);
  evidence.source.ancestry.Add(*backup.succession);
  const server::Config& settings = SettingsOf(machine);
  const server::Ancestry ancestry =
      is_copy ? server::AncestryOfCopy(settings, evidence) : server::AncestryOf(settings, evidence);
  const server::FirstState first =
      server::FirstStateOfRecoveredMember(ancestry, backup.revision, std::nullopt, now, kFirstSeed + number,
                                          is_copy)
          .value();
  Succession succession;
  FailoverRecord record;
  succession.ParseFromString(first.succession);
  record.ParseFromString(first.failover);
  const auto traces = [](const Data& data, bool counts) {
    return counts ? data.knows | 1U << data.number : 0U;
  };
  const bool has_tie = ancestry.epochs.contains(backup.epoch);
  return {.epoch = first.epoch,
          .cluster_id = ancestry.cluster_id,
          .revision = succession.first_revision(),
          .succession = Shared(succession),
          .record = Shared(record),
          .voters = static_cast<uint8_t>(1U << machine),
          .writes = backup.writes,
          .number = number,
          .knows =
              static_cast<EpochSet>(traces(backup, has_tie) | traces(old, evidence.old_data.cluster_id != 0)),
          .line = static_cast<EpochSet>(backup.line | 1U << backup.number),
          .ancestry = static_cast<EpochSet>(backup.ancestry | old.ancestry | 1U << number),
          .own = static_cast<uint8_t>(kFirstVoters | 1U << machine | backup.own | backup.voters | old.own |
                                      old.voters),
          .began_apart = backup.began_apart || !has_tie,
          .is_on_retired = has_tie && Has(backup.own & ~backup.voters, machine) &&
                           Has(MachinesAt(backup.succession->peer_urls()), machine) &&
                           (old.epoch == 0 || (old.is_on_retired && !backup.succession->is_elsewhere()))};
}

// As Failover::OwnStatusMessage.
kvdpb::Standing MakeStatusMessage(int machine, const Data& data, bool has_leader) {
  kvdpb::Standing own;
  own.set_cluster_id(data.cluster_id);
  own.set_history(data.epoch);
  own.set_revision(data.revision);
  own.set_is_tentative(server::PhaseOf(*data.record) == FailoverPhase::kUnserved);
  own.set_has_leader(has_leader);
  own.set_name(UrlOf(machine));
  own.add_peer_urls(UrlOf(machine));
  for (int other = 0; other < kMostMachines; ++other) {
    if (!Has(data.voters, other)) continue;
    if (!Has(data.waiting, other)) own.add_member_urls(UrlOf(other));
    if (other == machine) continue;
    own.add_voter_urls(UrlOf(other));
    // An initial member has its name from the start, and an added member only once it has run.
    own.add_voter_names(Has(data.waiting, other) && other >= kInitialMembers ? "" : UrlOf(other));
  }
  *own.mutable_succession() = *data.succession;
  return own;
}

}  // namespace

std::string Step::ToString() const {
  constexpr std::array kNames = {"write at %",
                                 "back up %",
                                 "remove # at %",
                                 "add # at %",
                                 "stop %",
                                 "boot %",
                                 "boot the side of %",
                                 "cut or connect %",
                                 "pause or resume %",
                                 "wipe %",
                                 "recover on %",
                                 "recover with a wrong clock on %",
                                 "copy to %",
                                 "fail over to %",
                                 "force %",
                                 "force a copy on %",
                                 "force % with its original's address",
                                 "prepare a recovery on %",
                                 "prepare a failover to %",
                                 "roll % back",
                                 "clone # to %",
                                 "move # to %",
                                 "join % to #",
                                 "heal",
                                 "power failure",
                                 "(% serves)",
                                 "(% gives way to #)"};
  return absl::StrReplaceAll(kNames[kind],
                             {{"%", base::StrCat("m", machine + 1)}, {"#", base::StrCat("m", other + 1)}});
}

World::World(int machines, bool has_trial) : size_(static_cast<uint8_t>(machines)) {
  constexpr uint8_t kTrial = kInitialMembers - 1;
  if (has_trial) {
    for (const Step::Kind kind : {Step::kBoot, Step::kWrite, Step::kStop}) Take({kind, kTrial});
  }
  Data first = EmptyData(0, IdOfClusterFoundedAt(0), kFirstVoters);
  first.waiting = has_trial ? 1U << kTrial : 0;
  first.own &= ~first.waiting;
  for (int machine = 0; machine < kInitialMembers; ++machine) {
    if (!Has(first.waiting, machine)) machines_[machine] = {.data = first, .before = first, .runs = true};
  }
  Take({Step::kWrite});
  Take({Step::kBackUp});
}

bool World::Responds(int caller, int called) const {
  const Machine& other = machines_[called];
  return other.runs && !other.is_paused && other.is_cut_off == machines_[caller].is_cut_off;
}

bool World::Reach(int a, int b) const {
  return Responds(a, b) && Responds(b, a);
}

MachineSet World::SideOf(int machine) const {
  MachineSet side = 0;
  for (int other = 0; other < size_; ++other) {
    if (Reach(machine, other) && machines_[other].data.epoch == machines_[machine].data.epoch)
      side |= 1U << other;
  }
  return side;
}

bool World::HasLeader(int machine) const {
  const MachineSet side = SideOf(machine);
  const Data* newest = &machines_[machine].data;
  for (int other = 0; other < size_; ++other) {
    if (Has(side, other) && machines_[other].data.joins > newest->joins) newest = &machines_[other].data;
  }
  return 2 * std::popcount(side & newest->voters) > std::popcount(newest->voters);
}

bool World::Serves(int machine) const {
  return HasLeader(machine) && server::PhaseOf(*machines_[machine].data.record) != FailoverPhase::kUnserved;
}

bool World::Calls(int caller, int called) const {
  static absl::flat_hash_map<std::pair<const Succession*, const FailoverRecord*>, MachineSet> known;
  const Data& data = machines_[caller].data;
  const auto [former, is_new] = known.try_emplace({data.succession, data.record});
  if (is_new) former->second = MachinesAt(data.succession->peer_urls()) | MachinesAt(data.record->old_urls());
  return Has(data.voters | former->second, called);
}

const kvdpb::Standing& World::StatusMessageOf(int machine) const {
  static absl::node_hash_map<std::tuple<int, Data, bool>, kvdpb::Standing> known;
  const Data& data = machines_[machine].data;
  const bool has_leader = HasLeader(machine);
  const auto [entry, is_new] = known.try_emplace({machine, data, has_leader});
  if (is_new) entry->second = MakeStatusMessage(machine, data, has_leader);
  return entry->second;
}

// A call to a paused member waits in its socket.
Notices World::FreshNotices(int machine) const {
  static absl::node_hash_map<std::pair<const kvdpb::Standing*, bool>, Notice> known;
  Notices fresh;
  for (uint8_t sender = 0; sender < size_; ++sender) {
    const Data& theirs = machines_[sender].data;
    if (!Responds(machine, sender) || theirs.epoch == machines_[machine].data.epoch) continue;
    for (const bool is_response : {false, true}) {
      if (is_response ? machines_[machine].is_paused || !Calls(machine, sender) : !Calls(sender, machine))
        continue;
      const kvdpb::Standing* const standing = &StatusMessageOf(sender);
      const Notice notice{standing, theirs, sender, is_response, known.size()};
      fresh.push_back(&known.try_emplace({standing, is_response}, notice).first->second);
    }
  }
  return fresh;
}

void World::Listen() {
  static std::set<Notices> known;
  for (int machine = 0; machine < size_; ++machine) {
    Machine& own = machines_[machine];
    if (!own.runs) continue;
    Notices kept = FreshNotices(machine);
    if (own.kept != nullptr) kept.insert(kept.end(), own.kept->begin(), own.kept->end());
    if (kept.empty()) continue;
    std::ranges::sort(kept, {}, &Notice::number);
    kept.erase(std::unique(kept.begin(), kept.end()), kept.end());
    own.kept = &*known.insert(std::move(kept)).first;
  }
}

bool World::MustShutDown(int machine, const Notice& notice) const {
  static absl::flat_hash_map<std::pair<const kvdpb::Standing*, const Notice*>, bool> known;
  const kvdpb::Standing& own = StatusMessageOf(machine);
  const auto [verdict, is_new] = known.try_emplace({&own, &notice});
  if (is_new)
    verdict->second =
        server::MustShutDown(own, *notice.standing, notice.is_response ? UrlOf(notice.sender) : "");
  return verdict->second;
}

// A recovered member begins to serve only after it has asked each address.
std::vector<Step> World::Judgements(bool only_fresh) const {
  std::vector<Step> steps;
  for (uint8_t machine = 0; machine < size_; ++machine) {
    const Machine& own = machines_[machine];
    if (!own.runs || own.is_paused) continue;
    const auto judge = [&](const Notices& notices) {
      for (const Notice* notice : notices) {
        if (MustShutDown(machine, *notice))
          steps.push_back({Step::kShutDown, machine, notice->sender, notice});
      }
    };
    const size_t before = steps.size();
    if (own.kept != nullptr) judge(FreshNotices(machine));
    const bool begins =
        steps.size() == before && server::PhaseOf(*own.data.record) == FailoverPhase::kUnserved;
    if (own.kept != nullptr && !only_fresh) {
      steps.resize(before);
      judge(*own.kept);
    }
    if (begins) steps.push_back({Step::kBeginService, machine});
  }
  return steps;
}

void World::Settle() {
  for (std::vector<Step> steps; !(steps = Judgements(/*only_fresh=*/true)).empty();) Take(steps.front());
}

void World::ShutDown(int machine, const Notice& notice) {
  Machine& own = machines_[machine];
  Record(own.data, event::ShutDown{StatusMessageOf(machine), *notice.standing});
  own.runs = false;
  own.data.knows |= notice.data.knows | 1U << notice.data.number;
  own.data.ancestry |= notice.data.ancestry;
  own.data.own |= notice.data.own;
  epochs_[own.data.number].has_shut_down |= 1U << notice.data.number;
}

uint8_t World::AddEpoch(int machine, Origin origin) {
  epochs_[++last_epoch_] = {.origin = origin, .made_on = static_cast<uint8_t>(machine)};
  machines_[machine].clone_of.reset();
  return last_epoch_;
}

bool World::FindsOwnLeader(int machine) const {
  const Data& data = machines_[machine].data;
  for (int other = 0; other < size_; ++other) {
    if (Has(data.voters, other) && Responds(machine, other) && machines_[other].data.epoch == data.epoch &&
        HasLeader(other))
      return true;
  }
  return false;
}

// As CheckNoOtherSideServes.
MachineSet World::BarredBy(int machine) const {
  const Data& data = machines_[machine].data;
  MachineSet barring = 0;
  for (int other = 0; other < size_; ++other) {
    if (Has(data.voters, other) && Responds(machine, other) && machines_[other].data.epoch != data.epoch &&
        server::BarsStart(StatusMessageOf(machine), StatusMessageOf(other)))
      barring |= 1U << other;
  }
  return barring == 0 || FindsOwnLeader(machine) ? 0 : barring;
}

bool World::CloneStarts(int machine) const {
  server::BootstrapEnvironment network;
  network.fetch_member = [&](const std::string& url,
                             server::Duration) -> absl::StatusOr<server::RemoteMember> {
    const int called = MachineAt(url);
    if (!Responds(machine, called)) return absl::UnavailableError("");
    return server::RemoteMember{machines_[called].data.cluster_id, called + uint64_t{1},
                                machines_[called].data.epoch};
  };
  const Machine& own = machines_[machine];
  const server::RemoteMember member{own.data.cluster_id, own.clone_of.value_or(machine) + uint64_t{1},
                                    own.data.epoch};
  return server::CheckIsNoClone(SettingsOf(machine), member, MembersAt(own.data.voters), network).ok();
}

// An hour passes between two epochs.
int64_t World::Now() const {
  return kYear2027Ms + last_epoch_ * kHourMs;
}

bool World::FindsQuorum(int machine, uint64_t cluster_id, MachineSet addresses) const {
  std::set<std::string> urls;
  for (int other = 0; other < size_; ++other) {
    if (Has(addresses, other) && Responds(machine, other)) urls.insert(UrlOf(other));
  }
  server::BootstrapEnvironment network;
  network.fetch_cluster = [this](const std::vector<std::string>& at, server::Duration) {
    const Data& data = machines_[MachineAt(at[0])].data;
    return server::RemoteCluster{data.cluster_id, MembersAt(data.voters)};
  };
  network.read_with_quorum = [this](const std::vector<std::string>& at, server::Duration) {
    return HasLeader(MachineAt(at[0])) ? absl::OkStatus() : absl::UnavailableError("");
  };
  return !server::FindQuorum(SettingsOf(machine), cluster_id, urls, network).value().empty();
}

void World::Replicate() {
  for (int machine = 0; machine < size_; ++machine) {
    Machine& own = machines_[machine];
    const bool has_leader = HasLeader(machine);
    for (int other = 0; has_leader && other < size_; ++other) {
      const Data& theirs = machines_[other].data;
      if (!Has(SideOf(machine), other) ||
          std::pair(theirs.revision, theirs.joins) <= std::pair(own.data.revision, own.data.joins))
        continue;
      const FailoverRecord* const record = own.data.record;
      own.data = theirs;
      own.data.record = record;
    }
    if (!Has(own.data.voters, machine)) own.runs = false;  // it was removed
  }
}

bool World::Found(int machine) {
  const server::BootstrapResult founding{.local_id = static_cast<uint64_t>(machine) + 1,
                                         .cluster_id = IdOfClusterFoundedAt(machine),
                                         .members = MembersAt(1U << machine)};
  for (int caller = 0; caller < size_; ++caller) {
    const Machine& other = machines_[caller];
    if (!Responds(machine, caller) || !Calls(caller, machine)) continue;
    const server::RemoteCluster remote{other.data.cluster_id, MembersAt(other.data.voters)};
    if (!server::CheckMayFound(SettingsOf(machine), founding, remote, /*is_listed=*/false).ok()) return false;
  }
  Data& data = machines_[machine].data =
      EmptyData(AddEpoch(machine, Origin::kEmpty), founding.cluster_id, 1U << machine);
  data.origin = Origin::kEmpty;
  data.began_apart = true;
  return true;
}

// As OpenToTakeOver.
void World::TakeOver(int machine, int advertises) {
  Data& data = machines_[machine].data;
  const server::Ancestry ancestry =
      server::AncestryOfFailover(SettingsOf(machine), data.cluster_id, *data.record, *data.succession,
                                 {UrlOf(machines_[machine].clone_of.value_or(machine))}, {UrlOf(advertises)});
  if (data.record->has_standing()) data.is_on_retired = false;  // a take-back
  Record(data, event::LogApplied{data.revision});
  data.knows |= 1U << data.number;
  data.line |= 1U << data.number;
  data.own |= kFirstVoters | data.voters | 1U << machine;
  data.number = AddEpoch(machine, Origin::kRecovery);
  epochs_[data.number].knew = data.knows;
  data.recorded = data.knows | 1U << data.number;
  data.ancestry |= 1U << data.number;
  data.epoch = MakeEpochId(GenerationOf(server::HighestEpoch(ancestry)) + 1,
                           /*named_late=*/false, data.number * kShuffle);
  if (!data.record->is_forced())
    data.revision = server::RevisionAfter(std::max(ancestry.revision, data.revision), Now()).value();
  data.succession = Shared(
      server::SuccessionOfFailover(ancestry, *data.record, *data.succession, data.epoch, data.revision));
  data.voters = static_cast<uint8_t>(1U << machine);
  data.waiting = data.joins = 0;
  data.origin = Origin::kRecovery;
}

// As MemberStart. A clone runs only after a recovery.
bool World::Boot(int machine, std::optional<int> advertises) {
  Machine& own = machines_[machine];
  Data& data = own.data;
  if (own.runs || (data.epoch == 0 ? !Found(machine) : server::HasShutDown(*data.record))) return false;
  if (own.clone_of && server::PhaseOf(*data.record) != FailoverPhase::kChosen) return false;
  if (server::AwaitsFirstService(*data.record)) {
    server::Ancestry ancestry;
    ancestry.Add(*data.record);
    ancestry.peer_urls.insert(data.record->old_urls().begin(), data.record->old_urls().end());
    if (FindsQuorum(machine, data.cluster_id, MachinesAt(ancestry.peer_urls))) {
      Record(data, event::QuorumFound{UrlOf(0), std::has_single_bit(data.voters)});
      return true;
    }
    if (server::PhaseOf(*data.record) == FailoverPhase::kChosen)
      TakeOver(machine, advertises.value_or(machine));
    Record(data, event::Opened{.old_urls = {ancestry.peer_urls.begin(), ancestry.peer_urls.end()}});
  } else if (BarredBy(machine) != 0) {
    return false;
  }
  own.runs = true;
  return true;
}

bool World::Restore(int machine, Step::Kind kind) {
  const bool is_copy = kind == Step::kCopy;
  // Most stories repeat a restore that another story has made.
  static absl::flat_hash_map<std::tuple<int, Data, Data, int64_t, bool>, Data> known;
  Data& data = machines_[machine].data;
  const Origin origin = is_copy ? Origin::kCopy : Origin::kRecovery;
  const uint8_t number = AddEpoch(machine, origin);
  const int64_t now = Now() + (kind == Step::kRecoverWithWrongClock ? 100 * kHourMs : 0);
  const auto [entry, is_new] = known.try_emplace({machine, data, backup_, now, is_copy});
  if (is_new) entry->second = Restored(machine, data, backup_, now, number, is_copy);
  const Data& restored = entry->second;
  if (FindsQuorum(machine, restored.cluster_id, MachinesAt(restored.record->old_urls()))) return false;
  data = restored;
  epochs_[number].knew = data.knows;
  data.recorded = data.knows | 1U << number;
  data.origin = origin;
  return true;
}

// As FailOverStopped and a start with --force-new-cluster.
bool World::FailOver(int machine, bool is_forced) {
  Machine& own = machines_[machine];
  const server::Ancestry ancestry = AncestryIn(own.data);
  if (ancestry.cluster_id == 0 ||
      (is_forced && server::PhaseOf(*own.data.record) == FailoverPhase::kCancelled) ||
      FindsQuorum(machine, own.data.cluster_id, MachinesAt(ancestry.peer_urls)))
    return false;
  Record(own.data, event::Chosen{.own = StatusMessageOf(machine),
                                 .members = MembersAt(own.data.voters),
                                 .own_id = own.clone_of.value_or(machine) + uint64_t{1},
                                 .is_forced = is_forced});
  return true;
}

bool World::ForceCopy(int machine) {
  Data& data = machines_[machine].data;
  if (server::AwaitsFirstService(*data.record) || server::PhaseOf(*data.record) == FailoverPhase::kCancelled)
    return false;
  Record(data, event::Forced{});
  // It forgets the side for which it has shut down.
  data.knows = data.recorded;
  data.line |= 1U << data.number;
  data.number = AddEpoch(machine, Origin::kCopy);
  data.epoch = MakeEpochId(GenerationOf(data.epoch) + 1, /*named_late=*/false, data.number * kShuffle);
  data.voters = static_cast<uint8_t>(1U << machine);
  data.waiting = 0;
  data.own |= data.voters;
  data.origin = Origin::kCopy;
  data.began_apart = true;
  return true;
}

void World::Move(int from, int to) {
  Data& data = machines_[to].data = machines_[from].data;
  machines_[from] = {.data = {}, .before = data, .is_cut_off = machines_[from].is_cut_off};
  machines_[to].runs = true;
  machines_[to].clone_of.reset();
  data.voters ^= 1U << from | 1U << to;
  // The record of a recovery keeps the address.
  if (data.ancestry == 0) data.own &= ~(1U << from);
  data.own |= 1U << to;
  ++data.joins;
}

std::vector<Step> World::PossibleSteps() const {
  std::vector<Step> steps = {{Step::kHeal}, {Step::kPowerFailure}};
  // A step begins at most one epoch, and the check of a way back needs one more.
  if (last_epoch_ + 2 >= kMostEpochs || writes_ == kMostWrites) return steps;
  const auto is_next = [this](int machine) {
    return machine == 0 || machine == kInitialMembers || Has(touched_, machine - 1);
  };
  for (uint8_t machine = 0; machine < size_; ++machine) {
    if (!is_next(machine) && !Has(touched_, machine)) continue;
    const Machine& own = machines_[machine];
    for (const Step::Kind kind : {own.runs ? Step::kStop : Step::kBoot, Step::kCut, Step::kRecover,
                                  Step::kRecoverWithWrongClock, Step::kCopy, Step::kPrepareRecovery})
      steps.push_back({kind, machine});
    if (own.runs) steps.push_back({Step::kPause, machine});
    if (own.before.epoch != 0) steps.push_back({Step::kRollBack, machine});
    if (own.clone_of) steps.push_back({Step::kForceAsOriginal, machine});
    for (uint8_t mover = 0; mover < size_ && !own.runs && machine >= kInitialMembers; ++mover) {
      const Machine& other = machines_[mover];
      if (is_next(mover) && Serves(mover) && other.is_cut_off == own.is_cut_off &&
          !Has(other.data.voters, machine))
        steps.push_back({Step::kMove, machine, mover});
    }
    if (own.data.epoch == 0) {
      for (uint8_t source = 0; source < size_ && machine >= kInitialMembers; ++source) {
        if (machines_[source].runs && is_next(source)) steps.push_back({Step::kClone, machine, source});
      }
      continue;
    }
    for (const Step::Kind kind :
         {Step::kWipe, Step::kFailOver, Step::kForce, Step::kForceCopy, Step::kPrepareFailover})
      steps.push_back({kind, machine});
  }
  for (uint8_t machine = 0; machine < size_; ++machine) {
    const Machine& own = machines_[machine];
    if (!own.runs && std::popcount(own.data.voters) > 1) steps.push_back({Step::kBootSide, machine});
    if (!own.runs || std::countr_zero(SideOf(machine)) != machine || !Serves(machine)) continue;
    steps.insert(steps.end(), {{Step::kWrite, machine}, {Step::kBackUp, machine}});
    for (uint8_t other = 0; other < size_; ++other) {
      if (other >= kInitialMembers && machines_[other].data.epoch != 0 && !Has(own.data.voters, other) &&
          std::popcount(SideOf(machine)) >= kInitialMembers)
        steps.push_back({Step::kAdd, machine, other});
      if (machines_[other].runs) continue;
      if (machines_[other].is_cut_off == own.is_cut_off) steps.push_back({Step::kJoin, other, machine});
      if (Has(own.data.voters, other)) steps.push_back({Step::kRemove, machine, other});
    }
  }
  // A pause that has begun may end.
  std::erase_if(steps, [this](Step step) {
    return rare_steps_ == 0 && step.IsRare() &&
           !(step.kind == Step::kPause && machines_[step.machine].is_paused);
  });
  return steps;
}

bool World::Change(Step step) {
  Machine& own = machines_[step.machine];
  switch (step.kind) {
    case Step::kWrite:
      own.data.writes |= 1U << writes_++;
      ++own.data.revision;
      has_forked_ |= std::exchange(last_written_[own.data.number], own.data.revision) >= own.data.revision;
      break;
    case Step::kBackUp:
      backup_ = own.data;
      backup_.record = nullptr;
      break;
    case Step::kRemove: {
      Succession succession = *own.data.succession;
      server::ForgetRemoved({UrlOf(step.other)}, succession);
      own.data.succession = Shared(succession);
      own.data.voters &= ~(1U << step.other);
      own.data.waiting &= own.data.voters;
      own.data.own &= ~(1U << step.other);
      ++own.data.joins;
      break;
    }
    case Step::kAdd:
      own.data.voters |= 1U << step.other;
      own.data.waiting |= 1U << step.other;
      ++own.data.joins;
      break;
    case Step::kStop:
      break;
    case Step::kBoot:
      return Boot(step.machine);
    case Step::kBootSide:
      for (int other = 0; other < size_; ++other) {
        const Data& theirs = machines_[other].data;
        if (theirs.epoch == own.data.epoch && !server::AwaitsFirstService(*theirs.record)) Boot(other);
      }
      break;
    case Step::kCut:
      own.is_cut_off = !own.is_cut_off;
      break;
    case Step::kPause:
      own.is_paused = !own.is_paused;
      break;
    case Step::kWipe:
      own = {.data = {}, .is_cut_off = own.is_cut_off};
      break;
    case Step::kRecover:
    case Step::kRecoverWithWrongClock:
    case Step::kCopy:
    case Step::kPrepareRecovery:
      return Restore(step.machine, step.kind) && (step.kind == Step::kPrepareRecovery || Boot(step.machine));
    case Step::kFailOver:
    case Step::kForce:
    case Step::kPrepareFailover:
      return FailOver(step.machine, step.kind == Step::kForce) &&
             (step.kind == Step::kPrepareFailover || Boot(step.machine));
    case Step::kForceCopy:
      return ForceCopy(step.machine) && Boot(step.machine);
    case Step::kForceAsOriginal:
      return FailOver(step.machine, /*is_forced=*/true) && Boot(step.machine, own.clone_of);
    case Step::kRollBack:
      own.data = own.before;
      own.clone_of.reset();
      break;
    case Step::kMove:
      Move(step.other, step.machine);
      break;
    case Step::kClone:
      own.data = machines_[step.other].data;
      own.clone_of = step.other;
      return !server::AwaitsFirstService(*own.data.record);
    case Step::kJoin:
      own = {.data = machines_[step.other].data, .runs = true, .is_cut_off = own.is_cut_off};
      own.data.record = Shared(FailoverRecord());
      own.data.is_on_retired = false;
      own.data.voters |= 1U << step.machine;
      own.data.waiting &= ~(1U << step.machine);
      own.data.own |= 1U << step.machine;
      ++own.data.joins;
      break;
    case Step::kHeal:
      for (Machine& machine : machines_) machine.is_cut_off = false;
      break;
    case Step::kPowerFailure:
      for (Machine& machine : machines_) machine.runs = false;
      break;
    case Step::kBeginService:
      Record(own.data, event::Confirmed{});
      break;
    case Step::kShutDown:
      ShutDown(step.machine, *step.notice);
      break;
  }
  return true;
}

bool World::Take(Step step) {
  const auto forget = [](Machine& one) {
    one = {.data = one.data, .before = one.before, .clone_of = one.clone_of, .is_cut_off = one.is_cut_off};
  };
  Machine& own = machines_[step.machine];
  if (step.IsRare() && !(step.kind == Step::kPause && own.is_paused) && rare_steps_ > 0) --rare_steps_;
  if (step.kind == Step::kStop || (step.kind >= Step::kWipe && step.kind <= Step::kMove)) forget(own);
  const bool replaces_data = step.kind >= Step::kWipe && step.kind <= Step::kJoin;
  const Data before = replaces_data && own.data.epoch != 0 && !own.clone_of ? own.data : own.before;
  if (step.kind >= Step::kStop && step.kind <= Step::kJoin) touched_ |= 1U << step.machine;
  std::array<uint8_t, kMostMachines> joins{};
  for (int machine = 0; machine < size_; ++machine) joins[machine] = machines_[machine].data.joins;
  if (!Change(step)) return false;
  own.before = before;
  Replicate();
  for (int machine = 0; machine < size_; ++machine) {
    Machine& one = machines_[machine];
    if (!one.runs) forget(one);
    if (one.data.joins != joins[machine]) one.kept = nullptr;
  }
  Listen();
  return true;
}

}  // namespace kvd::stories
