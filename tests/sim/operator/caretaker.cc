#include "operator/caretaker.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/membership/read_replicas.h"
#include "storage/store.h"

namespace kvd::sim {
namespace {

using server::Member;
using std::chrono::milliseconds;
using std::chrono::seconds;
using EndKind = MemberProcess::End::Kind;

constexpr base::Nanos kRestartPause = milliseconds(700);
constexpr base::Nanos kRetryPause = milliseconds(250);
constexpr base::Nanos kCallLimit = seconds(3);
// Without faults, a member that does not belong to the cluster must say so within this time.
constexpr base::Nanos kPatience = seconds(8);
constexpr int kRoundsOfPatience = 15;

// As kvctl finds it: by name, and else by URL.
std::optional<Member> MemberOf(const Machine& machine, const Machine& contact) {
  std::optional<Member> found;
  if (contact.node() == nullptr) return found;
  for (const Member& member : contact.node()->cluster().View()->Members()) {
    if (member.name == machine.name()) return member;
    if (member.peer_urls.front() == machine.flags.url) found = member;
  }
  return found;
}

// The --initial-cluster that `kvctl member recover` prints.
std::string ClusterToJoin(const Machine& machine, const Machine& contact) {
  return absl::StrJoin(
      contact.node()->cluster().View()->Members(), ",", [&](std::string* out, const Member& member) {
        const std::string& url = member.peer_urls.front();
        const std::string other = member.name.empty() ? absl::StrCat("unstarted", member.id) : member.name;
        absl::StrAppend(out, url == machine.flags.url ? machine.name() : other, "=", url);
      });
}

}  // namespace

Caretaker::Caretaker(Fleet& fleet, Clients& clients, Faults& faults)
    : fleet_(fleet),
      world_(fleet.world()),
      clients_(clients),
      faults_(faults),
      random_(world_.RandomFor("care")) {}

void Caretaker::Pass() {
  for (Machine& machine : fleet_.machines()) {
    if (const std::optional<Machine::Exit> exit = machine.Reap()) Judge(machine, *exit);
    const Machine::Care& care = machine.care;
    if (machine.node() != nullptr && machine.node()->member_id() == care.lost_id) {
      world_.verdict().Fail("old ID", absl::StrCat(machine.name(), " has lost its data and kept its ID"));
    }
    if (machine.has_process() || care.held || care.to_recover || world_.Now() < care.down_until) continue;
    machine.Start(faults_.DrawObstacle());
  }
}

void Caretaker::Judge(Machine& machine, const Machine::Exit& exit) {
  machine.care.down_until = world_.Now() + kRestartPause;
  const EndKind kind = exit.end.kind;
  if (kind == EndKind::kPowerLoss) return world_.Count(Occurrence::kStartInterrupted);
  if (kind == EndKind::kRefused) {
    world_.Count(Occurrence::kStartRefused);
    if (absl::StrContains(exit.end.why.message(), "could cause a split brain"))
      world_.Count(Occurrence::kStartBarred);
    if (!absl::StrContains(exit.end.why.message(),
                           fleet_.has_cluster_file() ? "member.broken" : " member recover "))
      return;
  }
  world_.Count(kind == EndKind::kRefused   ? Occurrence::kAdviceAtStart
               : kind == EndKind::kRemoved ? Occurrence::kRemoved
                                           : Occurrence::kAdviceLater);
  if (kind == EndKind::kRemoved && fleet_.has_cluster_file()) {
    world_.Count(Occurrence::kStaysOut, machine.name());
    if (!machine.disk().fs().Exists("/data/member/removed").value_or(false))
      world_.verdict().Fail("stays out",
                            absl::StrCat(machine.name(), " has not kept its data and its removal"));
  }
  // The others can hear of a forced cluster before its step has seen it serve.
  const bool is_replaced = std::ranges::any_of(fleet_.machines(), [](Machine& other) {
    return other.flags.force_new_cluster && other.care.held && other.serving() != nullptr;
  });
  if (machine.care.suspect || is_replaced) {
    const bool rejoins_by_itself =
        kind == EndKind::kFailover ||
        (kind == EndKind::kRemoved && fleet_.is_auto() && !fleet_.has_cluster_file());
    (rejoins_by_itself ? machine.care.joining : machine.care.to_recover) = true;
  } else if (!exit.was_suspect) {
    world_.verdict().Fail("false alarm", absl::StrCat(machine.name(), " exits: ", exit.end.why.message()));
  }
}

Machine* Caretaker::Contact() {
  std::vector<Machine*> able;
  for (Machine& machine : fleet_.machines()) {
    if (fleet_.Serves(machine) && machine.node()->replica().has_leader() && !machine.care.to_recover) {
      able.push_back(&machine);
    }
  }
  return able.empty() ? nullptr : able[random_.Below(able.size())];
}

bool Caretaker::Ask(Machine& contact, const Change& change) {
  if (!fleet_.Serves(contact)) return false;
  auto result = std::make_shared<std::optional<Error>>();
  change(contact.node()->members(), [result](Error error, const std::vector<Member>&) { *result = error; });
  world_.RunUntil([&] { return result->has_value(); }, kCallLimit);
  return *result == Error::kOk;
}

bool Caretaker::Succeeds(const Clients::Request& request) {
  world_.RunUntil([&] { return *request != Clients::Progress::kWaiting; }, kCallLimit);
  return *request == Clients::Progress::kDone;
}

void Caretaker::Insist(const std::string& goal, const std::function<bool()>& attempt) {
  const base::Nanos begun = world_.Now();
  while (!world_.verdict().failed() && !attempt()) {
    if (world_.Now() > begun + seconds(3)) faults_.End();
    if (world_.Now() > begun + seconds(40))
      world_.verdict().Fail("liveness", absl::StrCat(goal, ": ", fleet_.Describe()));
    world_.RunFor(kRetryPause);
  }
}

void Caretaker::Remove(const Machine& machine) {
  Machine* const first = Contact();
  const std::optional<Member> member = first == nullptr ? std::nullopt : MemberOf(machine, *first);
  if (!member) return;
  Insist("a member cannot be removed", [&] {
    Machine* const contact = Contact();
    if (contact == nullptr) return false;
    return contact->node()->IsIdRemoved(member->id) ||
           Ask(*contact, [&](auto& changes, auto done) { changes.Remove(member->id, std::move(done)); });
  });
}

void Caretaker::AwaitWriteOnOthers() {
  Insist("no write succeeds", [&] {
    Machine* const contact = Contact();
    return contact != nullptr && Succeeds(clients_.Put(*contact));
  });
  for (Machine& machine : fleet_.machines()) {
    if (machine.care.held) continue;
    Insist("no read succeeds", [&] { return Succeeds(clients_.LinearizableRead(machine)); });
  }
}

void Caretaker::Settle() {
  TendFor(UpTo(seconds(5), random_));
  faults_.End();
  for (int round = 0; !TendFor(kPatience); ++round) {
    if (world_.verdict().failed()) return;
    if (round == kRoundsOfPatience) {
      return world_.verdict().Fail("liveness", "the cluster does not become whole: " + fleet_.Describe());
    }
    RecoverSilentSuspects();
  }
  AwaitWriteOnOthers();
  for (Machine& machine : fleet_.machines()) {
    if (machine.care.suspect && !machine.care.joining) world_.Count(Occurrence::kAccepted, machine.name());
    machine.Trust();
  }
  world_.Note("the cluster is whole");
}

bool Caretaker::TendFor(base::Nanos limit) {
  const base::Nanos end = world_.Now() + limit;
  while (!IsWhole()) {
    if (world_.verdict().failed() || world_.Now() >= end) return false;
    for (Machine& machine : fleet_.machines()) {
      if (Machine* const contact = Contact()) Tend(machine, *contact);
    }
    world_.RunFor(kRetryPause);
  }
  return true;
}

void Caretaker::Tend(Machine& machine, Machine& contact) {
  if (machine.care.to_recover) return Recover(machine, contact);
  const std::optional<Member> member = MemberOf(machine, contact);
  if (!member) return;
  if (machine.care.joining && fleet_.Serves(machine) && machine.node()->member_id() == member->id) {
    machine.Trust();
  } else if (machine.care.joining && !fleet_.is_auto()) {
    machine.flags.initial_cluster = ClusterToJoin(machine, contact);
    if (member->is_learner && member->IsStarted()) {
      Ask(contact, [&](auto& changes, auto done) { changes.Promote(member->id, std::move(done)); });
    }
  } else if (!machine.care.suspect && member->peer_urls.front() != machine.flags.url) {
    Ask(contact,
        [&](auto& changes, auto done) { changes.Update(member->id, {machine.flags.url}, std::move(done)); });
  }
}

// The steps of `kvctl member recover`. After an error the operator runs it again.
void Caretaker::Recover(Machine& machine, Machine& contact) {
  const auto is_joining = [](const Machine& other) { return other.care.joining && !other.care.to_recover; };
  if (!fleet_.is_auto() && std::any_of(fleet_.machines().begin(), fleet_.machines().end(), is_joining))
    return;
  machine.Kill();
  if (!Succeeds(clients_.LinearizableRead(contact)) || !fleet_.Serves(contact)) return;
  const std::optional<Member> old = MemberOf(machine, contact);
  const bool keeps = old && (old->is_learner || !old->IsStarted());
  if (old && !keeps &&
      !Ask(contact, [&](auto& changes, auto done) { changes.Remove(old->id, std::move(done)); })) {
    return;
  }
  machine.ReplaceDisk(std::make_unique<MachineDisk>());
  const auto add = [&](server::MembershipChanges& changes, server::MembershipChanges::Callback done) {
    Member learner;
    learner.peer_urls = {machine.flags.url};
    learner.id = changes.NewMemberId(learner.peer_urls);
    learner.is_learner = true;
    changes.Add(learner, std::move(done));
  };
  if ((!keeps && !Ask(contact, add)) || !fleet_.Serves(contact)) return;
  world_.Count(Occurrence::kRecover, machine.name());
  if (!fleet_.is_auto()) {
    machine.flags.state = server::ClusterState::kExisting;
    machine.flags.initial_cluster = ClusterToJoin(machine, contact);
  }
  machine.care = {.suspect = true, .joining = true};
}

// Whether the member's data name a majority of the wanted cluster, with the right IDs and addresses.
bool Caretaker::KnowsMajority(const Machine& machine) {
  if (machine.node() == nullptr) return false;
  const std::shared_ptr<const server::ClusterView> view =
      server::WithoutOtherReplicas(machine.node()->cluster().View());
  size_t known = 0;
  for (const Machine& other : fleet_.machines()) {
    const Member* const member = fleet_.Serves(other) ? view->Find(other.node()->member_id()) : nullptr;
    if (member == nullptr || member->peer_urls.front() != other.flags.url) continue;
    // An initial member with another cluster ID waits, because the old cluster may be about to make way for it.
    if (view->version || view->cluster_id == other.node()->cluster_id()) ++known;
  }
  return known > view->members.size() / 2;
}

void Caretaker::RecoverSilentSuspects() {
  for (Machine& machine : fleet_.machines()) {
    Machine::Care& care = machine.care;
    if (!care.suspect || care.to_recover || fleet_.Serves(machine)) continue;
    const int choice = fleet_.ledger().ChoiceOf(machine.epoch());
    if (care.joining && (choice < 0 || choice == fleet_.wanted())) continue;
    if (KnowsMajority(machine)) {
      return world_.verdict().Fail(
          "no advice", absl::StrCat(machine.name(), " neither serves nor says why: ", fleet_.Describe()));
    }
    world_.Count(Occurrence::kSilent, machine.Describe());
    care.to_recover = true;
  }
}

bool Caretaker::IsWhole() {
  const std::deque<Machine>& machines = fleet_.machines();
  const auto is_settled = [&](const Machine& machine) {
    return fleet_.Serves(machine) && !machine.care.to_recover;
  };
  if (!std::all_of(machines.begin(), machines.end(), is_settled)) return false;
  for (const Machine& machine : machines) {
    const std::shared_ptr<const server::ClusterView> view =
        server::WithoutOtherReplicas(machine.node()->cluster().View());
    if (view->members.size() != machines.size() || !machine.node()->replica().has_leader()) return false;
    for (const Machine& other : machines) {
      const Member* const member = view->Find(other.node()->member_id());
      if (member == nullptr || member->is_learner || member->client_urls.empty() ||
          member->peer_urls.front() != other.flags.url) {
        return false;
      }
    }
  }
  return true;
}

}  // namespace kvd::sim
