#include "promises.h"

#include <bit>

#include "server/recovery/split_brain.h"

namespace kvd::stories {
namespace {

// The operator stops all members, takes the recovery back, and then starts the side that had won.
bool CanBeTakenBack(World world, Step defeat) {
  const Data loser = world[defeat.machine].data;
  const uint64_t winner = defeat.notice->data.epoch;
  for (const Step step :
       {Step{Step::kPowerFailure}, Step{Step::kHeal}, Step{Step::kFailOver, defeat.machine}}) {
    if (!world.Take(step)) return false;
    world.Settle();
  }
  for (int machine = 0; machine < world.size(); ++machine) {
    if (world[machine].data.epoch == winner) world.Take({Step::kBootSide, static_cast<uint8_t>(machine)});
  }
  world.Settle();
  return world.Serves(defeat.machine) && world[defeat.machine].data.writes == loser.writes;
}

// The machines of the recoveries that were made from data of the epoch `number`, and of which these data know.
MachineSet RecoveriesFrom(const World& world, int number, const Data& data) {
  MachineSet machines = 0;
  for (int later = number + 1; later < kMostEpochs; ++later) {
    const Epoch& epoch = world.epoch(later);
    if (epoch.origin == Origin::kRecovery && Has(data.ancestry, later) && Has(epoch.knew, number))
      machines |= 1U << epoch.made_on;
  }
  return machines;
}

// Why the side of `loser`, which has served, must not stop for this notice.
std::string_view CheckRule(const World& world, const Data& loser, const Notice& notice) {
  const Data& winner = notice.data;
  const MachineSet made_on = RecoveriesFrom(world, loser.number, winner);
  if (made_on == 0) {
    return winner.origin == Origin::kRecovery ? "a cluster has stopped for a recovery that did not know it"
           : loser.origin == Origin::kFirstCluster ? "the first cluster has stopped for no recovery"
                                                   : "a later cluster has stopped for no recovery";
  }
  // The operator may also have brought the recovery to one of the machines.
  if (((made_on | 1U << notice.sender) & loser.own) == 0)
    return "a cluster has stopped for a recovery on other machines";
  return winner.is_on_retired && Has(winner.line, loser.number) && (winner.voters & loser.voters) == 0
             ? "a cluster has stopped for a rehearsal on a retired machine"
             : "";
}

// Whether the side of `other` must stop the member on `machine`.
bool IsBoundToShutDown(const World& world, int machine, int other) {
  const Data& ours = world[machine].data;
  const Data& theirs = world[other].data;
  if (ours.began_apart || theirs.began_apart || theirs.origin != Origin::kRecovery ||
      !Has(theirs.knows, ours.number))
    return false;
  const bool may_be_rehearsal = theirs.succession->is_elsewhere() && Has(theirs.line, ours.number);
  return Has(ours.voters & ~ours.waiting, other) ||
         (world.Calls(machine, other) && !may_be_rehearsal && Has(ours.own & kFirstVoters, other));
}

// For a machine that is stopped.
std::string_view CheckStart(const World& world, int machine) {
  const Data& ours = world[machine].data;
  if (ours.epoch == 0 || server::HasShutDown(*ours.record) || server::AwaitsFirstService(*ours.record))
    return "";
  const MachineSet barring = world.BarredBy(machine);
  for (int other = 0; other < world.size(); ++other) {
    const Data& theirs = world[other].data;
    if (!Has(ours.voters, other) || !world.Responds(machine, other) || theirs.epoch == ours.epoch) continue;
    const bool are_of_one_cluster = !ours.began_apart && !theirs.began_apart;
    const bool we_know = Has(ours.knows, theirs.number), they_know = Has(theirs.knows, ours.number);
    if (!Has(barring, other)) {
      if (are_of_one_cluster && theirs.origin == Origin::kRecovery && !we_know && !they_know &&
          world.Serves(other) && !world.FindsOwnLeader(machine))
        return "a side without a leader starts beside a recovery that does not know it";
    } else if (!world.Serves(other) || theirs.origin == Origin::kEmpty ||
               theirs.origin == Origin::kFirstCluster) {
      return "a start is refused, although no recovery or copy serves";
    } else if (are_of_one_cluster && ours.origin == Origin::kRecovery && we_know) {
      return "a recovery is kept from starting by a side that it has replaced";
    }
  }
  return "";
}

std::string_view CheckPair(const World& world, int a, int b) {
  const Data& ours = world[a].data;
  const Data& theirs = world[b].data;
  if (!world.Reach(a, b) || ours.epoch == theirs.epoch || !world.Serves(a) || !world.Serves(b) ||
      (!world.Calls(a, b) && !world.Calls(b, a)))
    return "";
  if (IsBoundToShutDown(world, a, b)) return "a side that a recovery has replaced takes writes";
  // Another cluster may be founded at an address that this one has given up.
  const auto is_voter = [](const Data& data, int machine) {
    return Has(data.voters & (kFirstVoters | ~data.waiting), machine);
  };
  if ((ours.began_apart || theirs.began_apart) && !is_voter(ours, b) && !is_voter(theirs, a)) return "";
  return server::AreRivals(world.StatusMessageOf(a), world.StatusMessageOf(b)) ? ""
                                                                               : "two sides serve unreported";
}

}  // namespace

std::string_view CheckStep(const World& before, Step step, const World& after) {
  if (step.kind != Step::kShutDown) return "";
  const Data& loser = before[step.machine].data;
  const Data& winner = step.notice->data;
  if (Has(before.epoch(winner.number).has_shut_down, loser.number))
    return "two sides have given way to each other";
  const server::FailoverRecord& record = *after[step.machine].data.record;
  if (server::PhaseOf(record) != server::FailoverPhase::kCancelled) {
    if (const std::string_view broken = CheckRule(before, loser, *step.notice); !broken.empty())
      return broken;
  } else if (record.is_restored()) {
    return "";  // its source has all its writes
  }
  const int only_here = std::popcount(static_cast<unsigned>(loser.writes & ~winner.writes));
  if (record.has_own_revisions() ? record.own_revisions() < only_here && !before.has_forked()
                                 : !loser.began_apart && !winner.began_apart)
    return "a member has stopped without the number of its own revisions";
  return CanBeTakenBack(after, step) ? "" : "a side that has stopped has no way back";
}

std::string_view CheckState(const World& world) {
  for (int machine = 0; machine < world.size(); ++machine) {
    if (const std::string_view broken = world[machine].runs ? "" : CheckStart(world, machine);
        !broken.empty())
      return broken;
    const Machine& clone = world[machine];
    if (!clone.clone_of) continue;
    const Machine& original = world[*clone.clone_of];
    if (original.runs && !original.is_paused && original.is_cut_off == clone.is_cut_off &&
        original.data.epoch == clone.data.epoch && world.CloneStarts(machine))
      return "the clone of a member that runs starts";
  }
  if (!world.Judgements(/*only_fresh=*/true).empty()) return "";
  for (int a = 0; a < world.size(); ++a) {
    for (int b = 0; b < world.size(); ++b) {
      if (const std::string_view broken = CheckPair(world, a, b); !broken.empty()) return broken;
    }
  }
  return "";
}

}  // namespace kvd::stories
