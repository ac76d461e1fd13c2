#include "world.h"

#include <bit>
#include <map>
#include <set>
#include <tuple>

#include "absl/container/flat_hash_map.h"
#include "base/strings.h"
#include "server/bootstrap/founding_rules.h"
#include "server/membership/founders.h"
#include "server/membership/history.h"
#include "server/recovery/meeting.h"
#include "server/recovery/quorum_search.h"
#include "server/recovery/successor.h"

namespace kvd::stories {
namespace {

namespace event = server::failover_event;
using server::FailoverPhase;
using server::FailoverRecord;
using server::Succession;

constexpr int kFounders = 3;
constexpr MachineSet kFirstVoters = 0b111;
constexpr int64_t kHourMs = 3'600'000;
constexpr int64_t kYear2027Ms = 1'798'761'600'000;

bool Has(MachineSet set, int machine) {
  return (set >> machine & 1) != 0;
}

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
      made[i].initial_cluster = "member=" + UrlOf(i);
      for (int listed = 0; listed < kFounders; ++listed) made[i].listed_peers.push_back(UrlOf(listed));
    }
    return made;
  }();
  return all[machine];
}

// As under kubeadm, the first machine gets the ID of the first cluster again.
uint64_t IdOfClusterFoundedAt(int machine) {
  return server::Founders{server::InitialMembers(SettingsOf(machine)).value()}.cluster_id();
}

Data EmptyData(uint8_t number, uint64_t cluster_id, MachineSet voters) {
  return {.history = server::MakeHistoryId(1, /*named_late=*/false, number),
          .cluster_id = cluster_id,
          .revision = 1,
          .succession = Shared(Succession()),
          .record = Shared(FailoverRecord()),
          .voters = static_cast<uint8_t>(voters),
          .number = number};
}

// As ReadMemberFacts.
server::Past PastIn(const Data& data) {
  server::Past past;
  if (data.history == 0 || (data.record->is_restored() && data.record->is_tentative())) return past;
  past.Add({.cluster_id = data.cluster_id, .histories = {data.history}, .revision = data.revision});
  past.Add(MembersAt(data.voters));
  past.Add(*data.succession);
  server::AddOwnRecord(*data.record, past);
  return past;
}

Data Restored(int machine, const Data& old, const Data& backup, int64_t now, uint8_t number, bool is_copy) {
  server::Evidence evidence{.source = {}, .old_data = PastIn(old)};
  evidence.source.members = MembersAt(backup.voters);
  evidence.source.history = backup.history;
  evidence.source.succession = *backup.succession;
  evidence.source.past.Add({.cluster_id = backup.cluster_id, .histories = {backup.history}});
  evidence.source.past.Add(evidence.source.members);
  evidence.source.past.Add(*backup.succession);
  const server::Config& settings = SettingsOf(machine);
  const server::Past past =
      is_copy ? server::PastOfCopy(settings, evidence) : server::PastOf(settings, evidence);
  const server::FirstState first =
      server::FirstStateOfSuccessor(past, backup.revision, std::nullopt, now, number, is_copy).value();
  Succession succession;
  FailoverRecord record;
  succession.ParseFromString(first.succession);
  record.ParseFromString(first.failover);
  return {.history = first.history,
          .cluster_id = past.cluster_id,
          .revision = succession.first_revision(),
          .succession = Shared(succession),
          .record = Shared(record),
          .voters = static_cast<uint8_t>(1U << machine),
          .writes = backup.writes,
          .number = number,
          .source_number = backup.number,
          .began_apart = backup.began_apart || !past.histories.contains(backup.history)};
}

}  // namespace

std::string Step::ToString() const {
  constexpr std::array kNames = {"write at",
                                 "back up",
                                 "stop",
                                 "boot",
                                 "boot the side of",
                                 "cut",
                                 "wipe",
                                 "recover on",
                                 "recover with a wrong clock on",
                                 "copy to",
                                 "fail over to",
                                 "prepare a recovery on",
                                 "prepare a failover to",
                                 "join",
                                 "heal",
                                 "power failure"};
  if (kind >= kHeal) return kNames[kind];
  return base::StrCat(kNames[kind], " m", machine + 1, kind == kJoin ? base::StrCat(" to m", other + 1) : "");
}

World::World(int machines, bool has_old_rules)
    : size_(static_cast<uint8_t>(machines)), has_old_rules_(has_old_rules) {
  for (int machine = 0; machine < kFounders; ++machine)
    machines_[machine] = {.data = EmptyData(histories_, IdOfClusterFoundedAt(0), kFirstVoters), .runs = true};
  Take({Step::kWrite});
  Take({Step::kBackUp});
  touched_ = 0;
}

bool World::Reach(int a, int b) const {
  return machines_[a].runs && machines_[b].runs && machines_[a].is_cut_off == machines_[b].is_cut_off;
}

MachineSet World::SideOf(int machine) const {
  MachineSet side = 0;
  for (int other = 0; other < size_; ++other) {
    if (Reach(machine, other) && machines_[other].data.history == machines_[machine].data.history)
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
  const Data& data = machines_[caller].data;
  return Has(data.voters | MachinesAt(data.succession->peer_urls()) | MachinesAt(data.record->old_urls()),
             called);
}

bool World::IsOnProbation(int machine, bool holds) const {
  const Data& data = machines_[machine].data;
  return server::PhaseOf(*data.record) == FailoverPhase::kUnserved ||
         (!holds && !has_old_rules_ && server::NeedsProbation(*data.succession));
}

// As Failover::OwnStanding.
kvdpb::Standing World::StandingOf(int machine) const {
  const Data& data = machines_[machine].data;
  kvdpb::Standing own;
  own.set_cluster_id(data.cluster_id);
  own.set_history(data.history);
  own.set_is_tentative(IsOnProbation(machine, machines_[machine].holds));
  own.set_has_leader(HasLeader(machine));
  own.set_is_current(own.has_leader());
  own.add_peer_urls(UrlOf(machine));
  *own.mutable_succession() = *data.succession;
  if (has_old_rules_) return own;
  own.set_revision(data.revision);
  own.set_has_served(server::PhaseOf(*data.record) != FailoverPhase::kUnserved);
  for (int other = 0; other < size_; ++other) {
    if (other == machine || !Has(data.voters, other)) continue;
    own.add_voter_urls(UrlOf(other));
    own.add_voter_names(UrlOf(other));
  }
  own.set_name(UrlOf(machine));
  own.set_is_sole_founder(data.record->is_sole_founder() && own.voter_urls().empty());
  return own;
}

// An hour passes between two histories.
int64_t World::Now() const {
  return kYear2027Ms + histories_ * kHourMs;
}

bool World::FindsQuorum(int machine, uint64_t cluster_id, MachineSet addresses) const {
  std::set<std::string> urls;
  for (int other = 0; other < size_; ++other) {
    if (Has(addresses, other) && machines_[other].runs &&
        machines_[other].is_cut_off == machines_[machine].is_cut_off)
      urls.insert(UrlOf(other));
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
    own.holds = own.holds && has_leader;
    for (int other = 0; has_leader && other < size_; ++other) {
      const Data& theirs = machines_[other].data;
      if (!Has(SideOf(machine), other) ||
          std::pair(theirs.revision, theirs.joins) <= std::pair(own.data.revision, own.data.joins))
        continue;
      const FailoverRecord* const record = own.data.record;
      own.data = theirs;
      own.data.record = record;
    }
  }
}

bool World::Found(int machine) {
  const server::BootstrapResult founding{.local_id = static_cast<uint64_t>(machine) + 1,
                                         .cluster_id = IdOfClusterFoundedAt(machine),
                                         .members = MembersAt(1U << machine)};
  for (int caller = 0; caller < size_ && !has_old_rules_; ++caller) {
    const Machine& other = machines_[caller];
    if (!other.runs || other.is_cut_off != machines_[machine].is_cut_off || !Calls(caller, machine)) continue;
    const server::RemoteCluster remote{other.data.cluster_id, MembersAt(other.data.voters)};
    if (!server::CheckMayFound(SettingsOf(machine), founding, remote, /*is_listed=*/false).ok()) return false;
  }
  Data& data = machines_[machine].data = EmptyData(++histories_, founding.cluster_id, 1U << machine);
  data.origin = Origin::kEmpty;
  data.began_apart = true;
  Record(data, event::FoundedAlone{});
  return true;
}

// As OpenToTakeOver.
void World::TakeOver(int machine) {
  Data& data = machines_[machine].data;
  const server::Past past =
      server::PastOfFailover(SettingsOf(machine), data.cluster_id, *data.record, *data.succession);
  Record(data, event::LogApplied{data.revision});
  data.number = ++histories_;
  data.history =
      server::MakeHistoryId(server::GenerationOf(data.history) + 1, /*named_late=*/false, data.number);
  data.revision = server::RevisionAfter(std::max(past.revision, data.revision), Now()).value();
  data.succession =
      Shared(server::SuccessionOfFailover(past, *data.record, *data.succession, data.history, data.revision));
  data.voters = static_cast<uint8_t>(1U << machine);
  data.joins = 0;
  data.origin = Origin::kRecovery;
}

// As MemberStart.
bool World::Boot(int machine) {
  Machine& own = machines_[machine];
  Data& data = own.data;
  if (own.runs || (data.history == 0 ? !Found(machine) : server::HasGivenWay(*data.record))) return false;
  if (server::AwaitsFirstService(*data.record)) {
    server::Past past;
    past.Add(*data.record);
    past.peer_urls.insert(data.record->old_urls().begin(), data.record->old_urls().end());
    if (FindsQuorum(machine, data.cluster_id, MachinesAt(past.peer_urls))) {
      Record(data, event::QuorumFound{UrlOf(0), std::has_single_bit(data.voters)});
      return true;
    }
    if (server::PhaseOf(*data.record) == FailoverPhase::kChosen) TakeOver(machine);
    Record(data, event::Opened{.old_urls = {past.peer_urls.begin(), past.peer_urls.end()}});
  }
  own.runs = true;
  return true;
}

bool World::Restore(int machine, Step::Kind kind) {
  const bool is_copy = kind == Step::kCopy;
  const bool makes_copy = is_copy && !has_old_rules_;
  // Most stories repeat a restore that another story has made.
  static absl::flat_hash_map<std::tuple<int, Data, Data, int64_t, bool>, Data> known;
  Data& data = machines_[machine].data;
  ++histories_;
  const int64_t now = Now() + (kind == Step::kRecoverWithWrongClock ? 100 * kHourMs : 0);
  const auto [entry, is_new] = known.try_emplace({machine, data, backup_, now, makes_copy});
  if (is_new) entry->second = Restored(machine, data, backup_, now, histories_, makes_copy);
  const Data& restored = entry->second;
  if (FindsQuorum(machine, restored.cluster_id, MachinesAt(restored.record->old_urls()))) return false;
  data = restored;
  data.origin = is_copy ? Origin::kCopy : Origin::kRecovery;
  return true;
}

// As FailOverStopped.
bool World::FailOver(int machine) {
  Data& data = machines_[machine].data;
  const server::Past past = PastIn(data);
  if (past.cluster_id == 0 || FindsQuorum(machine, data.cluster_id, MachinesAt(past.peer_urls))) return false;
  kvdpb::Standing own = StandingOf(machine);
  own.set_revision(data.revision);
  Record(data, event::Chosen{std::move(own), MembersAt(data.voters), static_cast<uint64_t>(machine) + 1});
  return true;
}

std::vector<Step> World::PossibleSteps() const {
  std::vector<Step> steps = {{Step::kHeal}, {Step::kPowerFailure}};
  for (uint8_t machine = 0; machine < size_; ++machine) {
    if (machine != 0 && machine != kFounders && !Has(touched_, machine - 1)) continue;
    const Machine& own = machines_[machine];
    for (const Step::Kind kind : {own.runs ? Step::kStop : Step::kBoot, Step::kCut, Step::kRecover,
                                  Step::kRecoverWithWrongClock, Step::kCopy, Step::kPrepareRecovery})
      steps.push_back({kind, machine});
    if (own.data.history == 0) continue;
    for (const Step::Kind kind : {Step::kWipe, Step::kFailOver, Step::kPrepareFailover})
      steps.push_back({kind, machine});
  }
  for (uint8_t machine = 0; machine < size_; ++machine) {
    const Machine& own = machines_[machine];
    if (!own.runs && std::popcount(own.data.voters) > 1) steps.push_back({Step::kBootSide, machine});
    if (!own.runs || std::countr_zero(SideOf(machine)) != machine || !Serves(machine)) continue;
    steps.insert(steps.end(), {{Step::kWrite, machine}, {Step::kBackUp, machine}});
    for (uint8_t joiner = 0; joiner < size_; ++joiner) {
      if (!machines_[joiner].runs && machines_[joiner].is_cut_off == own.is_cut_off)
        steps.push_back({Step::kJoin, joiner, machine});
    }
  }
  if (had_rare_step_) std::erase_if(steps, [](Step step) { return step.IsRare(); });
  return steps;
}

bool World::Take(Step step) {
  Machine& own = machines_[step.machine];
  if (step.StopsMember()) own.runs = false;
  had_rare_step_ = had_rare_step_ || step.IsRare();
  if (step.kind >= Step::kStop && step.kind <= Step::kJoin) touched_ |= 1U << step.machine;
  bool is_done = true;
  switch (step.kind) {
    case Step::kWrite:
      own.data.writes |= 1U << writes_++;
      ++own.data.revision;
      break;
    case Step::kBackUp:
      backup_ = own.data;
      backup_.record = nullptr;
      break;
    case Step::kStop:
      own.runs = false;
      break;
    case Step::kBoot:
      is_done = Boot(step.machine);
      break;
    case Step::kBootSide:
      for (int other = 0; other < size_; ++other) {
        const Data& theirs = machines_[other].data;
        if (theirs.history == own.data.history && !server::AwaitsFirstService(*theirs.record)) Boot(other);
      }
      break;
    case Step::kCut:
      own.is_cut_off = !own.is_cut_off;
      break;
    case Step::kWipe:
      own.data = {};
      break;
    case Step::kRecover:
    case Step::kRecoverWithWrongClock:
    case Step::kCopy:
    case Step::kPrepareRecovery:
      is_done =
          Restore(step.machine, step.kind) && (step.kind == Step::kPrepareRecovery || Boot(step.machine));
      break;
    case Step::kFailOver:
    case Step::kPrepareFailover:
      is_done = FailOver(step.machine) && (step.kind == Step::kPrepareFailover || Boot(step.machine));
      break;
    case Step::kJoin:
      own.data = machines_[step.other].data;
      own.data.record = Shared(FailoverRecord());
      own.data.voters |= 1U << step.machine;
      ++own.data.joins;
      own.runs = true;
      break;
    case Step::kHeal:
      for (Machine& machine : machines_) machine.is_cut_off = false;
      break;
    case Step::kPowerFailure:
      for (Machine& machine : machines_) machine.runs = false;
      break;
  }
  Replicate();
  return is_done;
}

// All members judge the same standings, so two sides that give way to each other would show.
bool World::Meet(std::vector<Defeat>& defeats) {
  std::array<kvdpb::Standing, kMostMachines> standings;
  for (int machine = 0; machine < size_; ++machine) {
    if (machines_[machine].runs) standings[machine] = StandingOf(machine);
  }
  World next = *this;
  bool has_changed = false;
  std::vector<kvdpb::Standing> met;
  for (int machine = 0; machine < size_; ++machine) {
    if (!machines_[machine].runs) continue;
    kvdpb::Standing own = standings[machine];
    own.set_is_tentative(IsOnProbation(machine, machines_[machine].holds && own.has_leader()));
    met.clear();
    for (int other = 0; other < size_; ++other) {
      if (other == machine || !Reach(machine, other) || (!Calls(machine, other) && !Calls(other, machine)))
        continue;
      if (own.is_tentative() || standings[other].history() != own.history()) met.push_back(standings[other]);
    }
    const server::Judgement judgement = server::Judge(own, met, /*is_complete=*/true);
    Machine& changed = next.machines_[machine];
    changed.holds = judgement.kind == server::Judgement::Kind::kHolds;
    if (judgement.kind == server::Judgement::Kind::kGivesWay) {
      Record(changed.data, event::GaveWay{own, *judgement.to});
      changed.runs = false;
      defeats.push_back({machine, MachineAt(judgement.to->peer_urls(0))});
    } else if (changed.holds && server::PhaseOf(*changed.data.record) == FailoverPhase::kUnserved) {
      Record(changed.data, event::Confirmed{});
      if (changed.data.origin == Origin::kRecovery)
        next.last_recovery_ = std::max(next.last_recovery_, changed.data.number);
    }
    has_changed = has_changed || !changed.runs ||
                  next.IsOnProbation(machine, changed.holds) != standings[machine].is_tentative();
  }
  *this = next;
  return has_changed;
}

}  // namespace kvd::stories
