#include "promises.h"

#include <bit>

#include "server/recovery/meeting.h"

namespace kvd::stories {
namespace {

// The operator stops all members, takes the recovery back, and then starts the side that had won.
bool CanBeTakenBack(World world, Step defeat) {
  const Data loser = world[defeat.machine].data;
  const uint64_t winner = defeat.notice->data.history;
  for (const Step step :
       {Step{Step::kPowerFailure}, Step{Step::kHeal}, Step{Step::kFailOver, defeat.machine}}) {
    if (!world.Take(step)) return false;
    world.Settle();
  }
  for (int machine = 0; machine < world.size(); ++machine) {
    if (world[machine].data.history == winner) world.Take({Step::kBootSide, static_cast<uint8_t>(machine)});
  }
  world.Settle();
  return world.Serves(defeat.machine) && world[defeat.machine].data.writes == loser.writes;
}

// The machines of the recoveries that are later than the history `number`, and whose claims these data may have.
MachineSet LaterRecoveriesIn(const World& world, const Data& data, int number) {
  MachineSet machines = 0;
  for (int later = number + 1; later <= data.number; ++later) {
    const History& history = world.history(later);
    if (history.origin == Origin::kRecovery && Has(data.past, later)) machines |= 1U << history.made_on;
  }
  return machines;
}

// Why the side of `loser`, which has served, must not give way to that of `winner`.
std::string_view CheckRule(const World& world, int machine, const Data& loser, const Data& winner) {
  if (loser.origin == Origin::kEmpty && winner.origin != Origin::kCopy && Has(winner.voters, machine))
    return "";
  if (winner.is_on_retired && (winner.voters & loser.voters) == 0)
    return "3: a recovery on a retired machine has stopped a side";
  MachineSet made_on = LaterRecoveriesIn(world, winner, loser.number);
  if (made_on == 0) {
    const bool is_original = Has(loser.knows, winner.number) || winner.origin == Origin::kRecovery;
    if (loser.origin == Origin::kCopy && is_original) {
      made_on = winner.own;
    } else if (winner.origin != Origin::kRecovery) {
      return loser.origin == Origin::kRecovery ? "2: a recovery is undone"
                                               : "5: a side has given way to no recovery";
    } else if (Has(loser.knows | world.history(loser.number).has_left, winner.number)) {
      return "2: a recovery is undone";
    } else {
      made_on = 1U << world.history(winner.number).made_on;  // no member can know the order
    }
  }
  return ((made_on | winner.voters) & loser.own) == 0 ? "3: a recovery at other addresses has stopped a side"
                                                      : "";
}

// Whether the table lets the side of `other` stop the member on `machine`, which calls it.
bool MustGiveWay(const World& world, int machine, int other) {
  const Data& ours = world[machine].data;
  const Data& theirs = world[other].data;
  if (ours.origin == Origin::kEmpty && std::has_single_bit(ours.voters))
    return theirs.origin != Origin::kCopy && Has(theirs.voters, machine) && !Has(theirs.knows, ours.number);
  if (!world.Calls(machine, other) || ours.began_apart || theirs.began_apart ||
      theirs.origin != Origin::kRecovery)
    return false;
  const MachineSet own = ours.voters | (theirs.succession->is_elsewhere() ? 0 : ours.own & kFirstVoters);
  if (Has(theirs.knows, ours.number)) return Has(own, other);
  const bool is_maker = server::PhaseOf(*theirs.record) == server::FailoverPhase::kSuccessor;
  if (is_maker && Has(ours.voters, other)) return !Has(ours.knows, theirs.number);
  return ours.origin == Origin::kRecovery && is_maker && theirs.history > ours.history && Has(own, other) &&
         Has(kFirstVoters & theirs.own & ~theirs.voters, world.history(ours.number).made_on);
}

std::string_view CheckPair(const World& world, int a, int b) {
  const Data& ours = world[a].data;
  const Data& theirs = world[b].data;
  if (!world.Reach(a, b) || ours.history == theirs.history || !world.Serves(a) || !world.Serves(b) ||
      (!world.Calls(a, b) && !world.Calls(b, a)))
    return "";
  if (MustGiveWay(world, a, b)) return "2: two sides take writes";
  // Another cluster may be founded at an address that this one has given up.
  if ((ours.began_apart || theirs.began_apart) && !Has(ours.voters, b) && !Has(theirs.voters, a)) return "";
  return server::AreRivals(world.StandingOf(a), world.StandingOf(b)) ? "" : "3: two sides serve unreported";
}

}  // namespace

std::string_view CheckStep(const World& before, Step step, const World& after) {
  if (step.kind != Step::kGiveWay) return "";
  const Data& loser = before[step.machine].data;
  const Data& winner = step.notice->data;
  if (Has(before.history(winner.number).has_given_way, loser.number))
    return "two sides have given way to each other";
  const server::FailoverRecord& record = *after[step.machine].data.record;
  if (server::PhaseOf(record) != server::FailoverPhase::kCancelled) {
    if (const std::string_view broken = CheckRule(before, step.machine, loser, winner); !broken.empty())
      return broken;
  } else if (record.is_restored()) {
    return "";  // its source has all its writes
  }
  const int only_here = std::popcount(static_cast<unsigned>(loser.writes & ~winner.writes));
  if (record.has_own_revisions() ? record.own_revisions() < only_here
                                 : !loser.began_apart && !winner.began_apart)
    return "a member has stopped without the number of its own revisions";
  return CanBeTakenBack(after, step) ? "" : "a side that has stopped has no way back";
}

std::string_view CheckState(const World& world) {
  for (int machine = 0; machine < world.size(); ++machine) {
    const Machine& clone = world[machine];
    if (!clone.clone_of) continue;
    const Machine& original = world[*clone.clone_of];
    if (original.runs && !original.is_paused && original.is_cut_off == clone.is_cut_off &&
        original.data.history == clone.data.history && world.CloneStarts(machine))
      return "5: the clone of a member that runs starts";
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
