#include "operator/steps.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "operator/faults.h"
#include "server/node/repair/repair.h"
#include "server/recovery/replay/restored_revision.h"
#include "server/recovery/succession.h"
#include "storage/store.h"

namespace kvd::sim {
namespace {

using std::chrono::seconds;

constexpr base::Nanos kNoticeDifferenceWithin = seconds(10);

void Hold(Machine& machine) {
  machine.care.held = true;
  machine.Kill();
}

}  // namespace

Steps::Steps(Fleet& fleet, Caretaker& caretaker, ReadReplicas& replicas)
    : fleet_(fleet),
      world_(fleet.world()),
      caretaker_(caretaker),
      replicas_(replicas),
      backups_(fleet),
      random_(world_.RandomFor("steps")) {}

Steps::Machines Steps::Pick(size_t count) {
  Machines picked;
  for (Machine& machine : fleet_.machines()) {
    picked.insert(picked.begin() + static_cast<ptrdiff_t>(random_.Below(picked.size() + 1)), &machine);
  }
  picked.resize(count);
  return picked;
}

size_t Steps::SizeOfMinority() {
  return random_.Between(1, fleet_.majority() - 1);
}

void Steps::Pause(base::Nanos longest) {
  if (random_.Chance(0.7)) world_.RunFor(UpTo(longest, random_));
}

bool Steps::TryStart(Machine& machine, const StartObstacle& obstacle) {
  machine.Start(obstacle);
  world_.RunUntil([&] { return machine.node() != nullptr || !machine.has_process(); }, seconds(20));
  return machine.node() != nullptr;
}

void Steps::Prepare() {
  Machine& machine = *Pick(1).front();
  if (backups_.empty() || random_.Chance(0.3)) backups_.Save(machine);
  if (copies_.empty() || random_.Chance(0.4)) {
    machine.Kill();
    copies_.push_back({&machine, fleet_.wanted(), machine.disk().Copy()});
  }
}

void Steps::TakeOne() {
  // A single member has no minority, and cannot leave.
  const uint64_t dice = random_.Below(fleet_.machines().size() == 1 ? 10 : 30);
  if (dice < 6) return Restore();
  if (dice < 8) return Force(*Pick(1).front(), /*may_give_up=*/true);
  if (dice < 9) return MoveOne();
  if (dice < 10) return FailStart();
  if (dice < 13) return Wipe();
  if (dice < 16) return RollBack();
  if (dice < 17) return Leave();
  if (dice < 18) return WipeMajority();
  if (dice < 20) return Differ();
  if (dice < 24) return FailOver();
  if (dice < 25) return RecoverBesideQuorum();
  Recover();
}

void Steps::EmptyDisk(Machine& machine) {
  const uint64_t id = machine.node() == nullptr ? 0 : machine.node()->member_id();
  machine.Kill();
  machine.ReplaceDisk(std::make_unique<MachineDisk>());
  machine.care = {.suspect = true,
                  .joining = fleet_.is_auto(),
                  .lost_id = fleet_.is_auto() ? id : 0,
                  .down_until = world_.Now() + UpTo(seconds(1), random_)};
}

void Steps::DisturbFounding() {
  if (!fleet_.is_auto() || fleet_.machines().size() == 1 || random_.Chance(0.5)) return;
  const Machines all = Pick(fleet_.machines().size());
  // With an initial member that has no log yet, the wipe could leave the cluster without a majority.
  const auto runs = [](const Machine* machine) { return machine->node() != nullptr; };
  if (!world_.RunUntil([&] { return std::all_of(all.begin(), all.end(), runs); }, seconds(6))) return;
  const auto victim = std::find_if(all.begin(), all.end(),
                                   [](const Machine* machine) { return machine->serving() == nullptr; });
  if (victim == all.end()) return;
  world_.Count(Occurrence::kWipeInitialMember, (*victim)->name());
  EmptyDisk(**victim);
}

void Steps::Wipe() {
  for (Machine* machine : Pick(SizeOfMinority())) {
    world_.Count(Occurrence::kWipe, machine->name());
    EmptyDisk(*machine);
    if (random_.Chance(0.5)) fleet_.SetInitialMemberFlags(*machine, machine->flags.token);
    Pause(seconds(2));
  }
}

void Steps::WipeMajority() {
  world_.Count(Occurrence::kWipeMajority);
  Machines all = Pick(fleet_.machines().size());
  if (!fleet_.is_auto()) {
    fleet_.ChooseFounding();
    for (Machine* machine : all) machine->care.suspect = true;
  }
  for (size_t i = 0; i < fleet_.majority(); ++i) {
    EmptyDisk(*all[i]);
    fleet_.SetInitialMemberFlags(*all[i], all[i]->flags.token);
  }
  world_.RunFor(UpTo(seconds(6), random_));
  // An empty cluster with a quorum would cancel the recovery.
  for (size_t i = 0; i + 1 < all.size() && !fleet_.is_auto(); ++i) Hold(*all[i]);
  Force(*all.back(), /*may_give_up=*/false);
}

void Steps::RollBack() {
  const DiskCopy& copy = copies_[random_.Below(copies_.size())];
  Machine& machine = *copy.machine;
  Hold(machine);
  // Afterwards no write and no term depends on what this disk has promised.
  caretaker_.AwaitWriteOnOthers();
  world_.Count(copy.choice == fleet_.wanted() ? Occurrence::kRollBack : Occurrence::kRollBackFar,
               machine.name());
  machine.ReplaceDisk(copy.disk->Copy());
  machine.care = {.suspect = true};
}

void Steps::Restore() {
  const size_t size = fleet_.machines().size();
  const uint64_t dice = random_.Below(3);
  if (size > 1 && dice == 0) return RestoreMinority();
  RestoreMajority(size > 1 && dice == 1 ? random_.Between(fleet_.majority(), size - 1) : size);
}

void Steps::RestoreMinority() {
  Backups::Command command = backups_.Draw(/*for_minority=*/true, /*at_rest=*/false);
  for (Machine* machine : Pick(SizeOfMinority())) {
    Hold(*machine);
    world_.Count(Occurrence::kRestoreMinority, machine->name());
    fleet_.SetInitialMemberFlags(*machine, machine->flags.token);
    backups_.Restore(command, *machine);
    machine->care = {.suspect = true};
    Pause(seconds(1));
  }
}

void Steps::MoveAll() {
  world_.Count(Occurrence::kMoveAll);
  for (Machine& machine : fleet_.machines()) {
    Hold(machine);
    machine.flags.url = fleet_.NewUrl();
  }
  for (Machine& machine : fleet_.machines()) fleet_.SetInitialMemberFlags(machine, machine.flags.token);
}

void Steps::RestoreMajority(size_t count) {
  const bool all = count == fleet_.machines().size();
  world_.Count(all ? Occurrence::kRestoreAll : Occurrence::kRestoreMajority);
  const Machines chosen = Pick(count);
  if (all && random_.Chance(0.2)) MoveAll();
  // With state auto, a restored member that the old cluster has once removed would join the old cluster.
  const bool stops_first = fleet_.is_auto() || random_.Chance(0.6);
  if (stops_first) {
    for (Machine* machine : chosen) Hold(*machine);
  }
  const std::string token =
      random_.Chance(0.2) ? absl::StrCat("token", ++tokens_) : chosen.front()->flags.token;
  for (Machine& machine : fleet_.machines()) {
    fleet_.SetInitialMemberFlags(machine, token);
    machine.care.suspect = true;
  }
  Backups::Command command = backups_.Draw(/*for_minority=*/false, /*at_rest=*/stops_first && all);
  for (size_t i = 0; i < count; ++i) {
    Hold(*chosen[i]);
    backups_.Restore(command, *chosen[i]);
    // The archive shows a running cluster only while that cluster can write to it.
    chosen[i]->care = {.suspect = i < fleet_.majority() || command.file < 0};
    if (i + 1 == fleet_.majority()) {
      fleet_.Want(command.choice);
      for (size_t k = 0; k <= i; ++k) chosen[k]->care = {};
    }
    Pause(seconds(2));
  }
}

void Steps::Force(Machine& survivor, bool may_give_up) {
  survivor.care.held = true;
  survivor.care.to_recover = false;
  const std::optional<StoreState> had =
      survivor.node() == nullptr ? std::nullopt : ReadState(survivor.node()->store());
  survivor.Kill();
  const bool moves = may_give_up && random_.Chance(0.2);
  if (moves) MoveAll();
  const int choice = fleet_.ledger().Choose(
      {.inherited = had ? had->writes : Writes(), .repeats_from = had ? had->revision : 0});
  const int before = std::exchange(survivor.disk().choice, choice);
  const bool is_repeated = survivor.disk().fs().Exists("/data/member/forced").value_or(false);
  survivor.flags.force_new_cluster = true;
  const StartObstacle obstacle = random_.Chance(0.5) ? RandomObstacle(random_) : StartObstacle();
  // The others may find their quorum again before it has served, which cancels the recovery.
  const bool was_suspect = std::exchange(survivor.care.suspect, true);
  bool runs = TryStart(survivor, obstacle);
  world_.RunUntil([&] { return survivor.serving() != nullptr || !survivor.has_process(); }, seconds(20));
  runs = runs && survivor.has_process();
  if (!runs && absl::StrContains(survivor.last_error().message(), "recovery of this member was cancelled") &&
      survivor.care.to_recover) {
    survivor.flags.force_new_cluster = survivor.care.held = false;
    return;
  }
  survivor.care.suspect = was_suspect;
  const bool would_split = !runs && absl::StrContains(survivor.last_error().message(), "would split");
  if (would_split) world_.Count(Occurrence::kForceBesideLeader, survivor.name());
  if (!runs && (obstacle.port_in_use || (would_split && random_.Chance(0.3))) && may_give_up && !moves) {
    world_.Count(Occurrence::kForceGivenUp, survivor.name());
    survivor.disk().choice = before;
    survivor.flags.force_new_cluster = survivor.care.held = false;
    return;
  }
  survivor.flags.despite_leader = true;
  if (!runs && !world_.verdict().failed()) runs = TryStart(survivor, {});
  survivor.flags.despite_leader = false;
  if (!runs)
    return world_.verdict().Fail("liveness", "a forced cluster does not start: " + fleet_.Describe());
  world_.Count(Occurrence::kForce, survivor.name());
  // A member that is still alone takes the flag for a forgotten one, and keeps its epoch.
  if (is_repeated && fleet_.machines().size() == 1 &&
      fleet_.ledger().ChoiceOf(survivor.epoch()) == fleet_.wanted()) {
    survivor.disk().choice = before;
  } else {
    fleet_.Want(choice);
  }
  survivor.flags.force_new_cluster = false;
  // The others run on in their epoch until the operator gets to them. A wiped one with state auto needs no help.
  for (Machine& machine : fleet_.machines()) {
    if (!machine.care.joining) machine.care = {.suspect = true, .to_recover = true};
  }
  survivor.Trust();
  Pause(seconds(2));
}

void Steps::FailOver() {
  caretaker_.Settle();
  if (world_.verdict().failed()) return;
  const Machines survivors = Pick(SizeOfMinority());
  for (Machine& machine : fleet_.machines()) {
    machine.care.suspect = true;
    if (std::ranges::count(survivors, &machine) > 0) continue;
    for (const Machine* survivor : survivors) fleet_.network().Cut(machine.number(), survivor->number());
    if (random_.Chance(0.3)) Hold(machine);
  }
  Machine& chosen = *survivors.front();
  // The read replicas stay with the majority.
  for (size_t i = 0; i < 2; ++i) fleet_.network().Cut(fleet_.machines().size() + i, chosen.number());
  chosen.care.held = true;
  const uint64_t old_epoch = chosen.epoch();
  const uint64_t term = chosen.node()->term();
  world_.RunFor(seconds(6));
  kvdpb::FailoverRequest request;
  request.set_confirmed(true);
  for (const Machine* survivor : survivors) request.add_survivors(survivor->node()->member_id());
  const int choice =
      fleet_.ledger().Choose({.inherited = ReadState(chosen.node()->store()).value_or(StoreState()).writes});
  chosen.node()->failover().Request(request, [](const kvdpb::FailoverResponse&) {});
  if (!world_.RunUntil([&] { return !chosen.has_process(); }, seconds(3)))
    return world_.verdict().Fail("failover", "it is refused");
  world_.Count(Occurrence::kFailover, chosen.name());
  chosen.disk().choice = choice;
  if (!TryStart(chosen, {.power_loss_at_write = random_.Below(100)}) && !TryStart(chosen, {}))
    return world_.verdict().Fail("failover", "the successor does not start: " + fleet_.Describe());
  CheckRecoveredMember(chosen, old_epoch, term);
}

void Steps::CheckRecoveredMember(Machine& successor, uint64_t old_epoch, uint64_t term, bool may_be_unknown) {
  if (!world_.RunUntil([&] { return successor.serving() != nullptr; }, seconds(10)))
    return world_.verdict().Fail("successor", "it does not serve: " + fleet_.Describe());
  if (successor.node()->term() <= term) world_.verdict().Fail("successor", "the term has fallen");
  const bool is_unknown =
      may_be_unknown && !server::Supersedes(successor.node()->failover().succession(), old_epoch);
  fleet_.Want(successor.disk().choice);
  successor.Trust();
  Pause(seconds(4));
  fleet_.network().Heal();
  for (Machine& machine : fleet_.machines()) machine.care.held = false;
  world_.RunFor(seconds(4));
  for (Machine& machine : fleet_.machines()) {
    if (machine.epoch() != old_epoch) continue;
    if (!is_unknown) world_.verdict().Fail("successor", machine.name() + " goes on in the old history");
    // It has started while the recovered member was down, so the operator has to end its side.
    machine.care.to_recover = true;
  }
}

void Steps::Recover() {
  caretaker_.Settle();
  if (world_.verdict().failed()) return;
  const Machines chosen = Pick(random_.Chance(0.5) ? 1 : random_.Between(2, fleet_.machines().size()));
  world_.Count(chosen.size() == 1 ? Occurrence::kRecoverOne : Occurrence::kRecoverSeveral);
  const uint64_t old_epoch = chosen.front()->epoch();
  const uint64_t term = chosen.front()->node()->term();
  for (Machine& machine : fleet_.machines()) {
    machine.care.suspect = true;
    Hold(machine);
  }
  const Backups::Command command = backups_.Draw(/*for_minority=*/false, /*at_rest=*/true);
  const auto now = server::archive::ToWallTime(world_.scheduler().clock().Wall());
  const bool can_raise = fleet_.wanted() == 0 || server::archive::RevisionByClock(0, now) > 0;
  const bool on_empty_disk = chosen.size() == 1 && random_.Chance(0.4) && can_raise;
  if (on_empty_disk) {
    world_.Count(Occurrence::kRecoverOnEmptyDisk);
    chosen.front()->ReplaceDisk(std::make_unique<MachineDisk>());
  }
  for (Machine* machine : chosen) {
    backups_.Recover(command, *machine);
    Pause(seconds(1));
  }
  // A read replica still believes in its leader for a moment.
  world_.RunFor(seconds(3));
  for (Machine* machine : Pick(fleet_.machines().size())) {
    if (std::ranges::count(chosen, machine) == 0 || world_.verdict().failed()) continue;
    machine->Start({});
    Pause(std::chrono::milliseconds(600));
  }
  std::set<Machine*> served;
  world_.RunUntil(
      [&] {
        for (Machine* machine : chosen) {
          if (machine->serving() != nullptr) served.insert(machine);
        }
        return std::ranges::all_of(chosen,
                                   [&](Machine* one) { return served.contains(one) || !one->has_process(); });
      },
      seconds(60));
  if (served.size() != 1)
    return world_.verdict().Fail("successor",
                                 absl::StrCat(served.size(), " have served: ", fleet_.Describe()));
  CheckRecoveredMember(**served.begin(), old_epoch, term, /*may_be_unknown=*/on_empty_disk);
}

void Steps::RecoverBesideQuorum() {
  caretaker_.Settle();
  if (world_.verdict().failed()) return;
  Machine& machine = *Pick(1).front();
  world_.Count(Occurrence::kRecoverBesideQuorum, machine.name());
  Hold(machine);
  caretaker_.AwaitWriteOnOthers();
  backups_.Recover(backups_.Draw(/*for_minority=*/true, /*at_rest=*/false), machine);
  machine.care.suspect = true;
  if (TryStart(machine, {})) world_.verdict().Fail("successor", "it starts beside a quorum");
  machine.care.held = false;
}

void Steps::Leave() {
  Machine& machine = *Pick(1).front();
  world_.Count(Occurrence::kLeave, machine.name());
  machine.care.suspect = true;
  if (random_.Chance(0.3)) Hold(machine);
  caretaker_.Remove(machine);
  machine.care.held = false;
  // The member still serves for a short time.
  world_.RunFor(seconds(1) + UpTo(seconds(1), random_));
}

void Steps::MoveOne() {
  Machine& moved = *Pick(1).front();
  world_.Count(Occurrence::kMoveOne, moved.name());
  moved.Kill();
  moved.flags.url = fleet_.NewUrl();
  for (Machine& machine : fleet_.machines()) fleet_.SetInitialMemberFlags(machine, machine.flags.token);
}

void Steps::FailStart() {
  Machine& machine = *Pick(1).front();
  world_.Count(Occurrence::kFailStart, machine.name());
  Hold(machine);
  if (random_.Chance(0.5)) machine.LosePower();
  TryStart(machine, RandomObstacle(random_));
  machine.care.held = false;
}

void Steps::Differ() {
  caretaker_.Settle();
  replicas_.Settle();  // one that joined now could get its snapshot from the wrong database
  if (world_.verdict().failed()) return;
  const Machines two = Pick(2);
  Machine& machine = *two[fleet_.has_archive() && two[0]->node()->replica().is_leader() ? 1 : 0];
  world_.Count(Occurrence::kDiffer, machine.name());
  storage::Store& store = machine.node()->store();
  storage::ApplyBatch batch = store.BeginApply();
  batch.Put({.key = "stray", .value = "x"});
  batch.Commit(store.applied());
  store.Flush();
  machine.care = {.suspect = true, .differs = true};
  if (random_.Chance(0.3)) machine.Kill();
  const auto has_left = [&] {
    return machine.node() != nullptr && machine.node()->integrity().trust() == server::Trust::kDiffers;
  };
  if (!world_.RunUntil(has_left, kNoticeDifferenceWithin)) {
    return world_.verdict().Fail("difference", absl::StrCat(machine.name(), " goes on with other data"));
  }
  const auto is_repaired = [&] { return machine.node() != nullptr && !machine.node()->repair().wanted(); };
  if (machine.node()->repair().Request(0) != Error::kOk || !world_.RunUntil(is_repaired, seconds(30))) {
    return world_.verdict().Fail("difference", absl::StrCat(machine.name(), " is not repaired"));
  }
  machine.care = {};
}

}  // namespace kvd::sim
