#include "promises.h"

#include <bit>
#include <vector>

#include "server/recovery/meeting.h"

namespace kvd::stories {
namespace {

constexpr int kMostExchanges = 10;

int OnlyIn(const Data& data, const Data& other) {
  return std::popcount(static_cast<unsigned>(data.writes & ~other.writes));
}

bool HasMoreWrites(const Data& data, const Data& other) {
  return OnlyIn(data, other) > OnlyIn(other, data);
}

bool SideServes(const World& world, uint64_t history, bool is_cut_off) {
  for (int machine = 0; machine < world.size(); ++machine) {
    const Machine& one = world[machine];
    if (one.runs && one.data.history == history && one.is_cut_off == is_cut_off && world.Serves(machine))
      return true;
  }
  return false;
}

bool HasServed(const World& before, int machine, const Data& data) {
  return SideServes(before, data.history, before[machine].is_cut_off);
}

bool Settle(World& world, std::vector<Defeat>& defeats) {
  for (int exchanges = 0; exchanges < kMostExchanges; ++exchanges) {
    if (!world.Meet(defeats)) return true;
  }
  return false;
}

// The operator stops all members, takes the recovery back, and then starts the side that had won.
bool CanBeTakenBack(World world, Defeat defeat) {
  const auto loser = static_cast<uint8_t>(defeat.loser);
  const uint16_t writes = world[loser].data.writes;
  std::vector<Defeat> defeats;
  for (const Step step : {Step{Step::kPowerFailure}, Step{Step::kFailOver, loser},
                          Step{Step::kBootSide, static_cast<uint8_t>(defeat.winner)}}) {
    if (!world.Take(step) || !Settle(world, defeats)) return false;
  }
  return world[loser].runs && world.Serves(loser) && world[loser].data.writes == writes &&
         !world[defeat.winner].runs;
}

std::string_view CheckDefeat(const World& before, const World& after, Defeat defeat) {
  const Data& loser = after[defeat.loser].data;
  const Data& winner = after[defeat.winner].data;
  const bool loser_served = HasServed(before, defeat.loser, loser);
  const bool is_second_class =
      loser.origin == Origin::kEmpty || (loser.origin == Origin::kCopy && winner.origin != Origin::kCopy);
  if (loser_served && !is_second_class && !HasServed(before, defeat.winner, winner) &&
      !HasMoreWrites(winner, loser))
    return "A: a side that starts has stopped one that served";
  const bool has_served = server::PhaseOf(*loser.record) != server::FailoverPhase::kCancelled;
  if (winner.origin == Origin::kCopy && loser.origin != Origin::kCopy && has_served &&
      (loser.number >= after.last_recovery() || loser.number == winner.source_number))
    return "A: an original has given way to a copy";
  if (loser.origin == Origin::kRecovery && has_served &&
      server::Supersedes(*loser.succession, winner.history) && (loser_served || HasMoreWrites(loser, winner)))
    return "A: an old majority has taken the cluster back";

  const server::FailoverRecord& record = *loser.record;
  if (record.is_restored() && !has_served) return "";  // its source has all its writes
  if (record.has_own_revisions() ? record.own_revisions() < OnlyIn(loser, winner)
                                 : !loser.began_apart && !winner.began_apart)
    return "C: a member has stopped without the number of its own revisions";
  return CanBeTakenBack(after, defeat) ? "" : "C: a side cannot be made the cluster again";
}

std::string_view CheckOneWriter(const World& world, int caller, int called) {
  const Data& ours = world[caller].data;
  const Data& theirs = world[called].data;
  if (!world.Reach(caller, called) || ours.history == theirs.history || !world.Serves(caller) ||
      !world.Serves(called) || !world.Calls(caller, called))
    return "";
  if (!ours.began_apart && !theirs.began_apart) return "B: two sides take writes";
  // Another cluster may be founded at an address that this one has given up.
  if ((ours.voters >> called & 1) == 0) return "";
  if (theirs.origin == Origin::kEmpty && std::has_single_bit(theirs.voters) && ours.origin != Origin::kCopy &&
      ours.revision > theirs.revision)
    return "B: an empty cluster serves beside the one that has its address for a voter";
  // One that has grown, or has more writes, looks like a new cluster beside stale machines.
  return server::AreRivals(world.StandingOf(caller), world.StandingOf(called))
             ? ""
             : "B: two clusters serve unreported";
}

// A successor with more writes stops the old majority also while it lacks a quorum itself.
bool HasStoppedAllWrites(const World& met, const World& after, Defeat defeat) {
  if (!met.Serves(defeat.loser) || HasMoreWrites(after[defeat.winner].data, after[defeat.loser].data))
    return false;
  for (int machine = 0; machine < after.size(); ++machine) {
    if (after[machine].runs && after[machine].is_cut_off == after[defeat.loser].is_cut_off &&
        after.Serves(machine))
      return false;
  }
  return true;
}

std::string_view Check(const World& before, World& world) {
  const World met = world;
  std::vector<Defeat> defeats;
  if (!Settle(world, defeats)) return "B: the meetings do not end";
  for (const Defeat defeat : defeats) {
    if (const std::string_view broken = CheckDefeat(before, world, defeat); !broken.empty()) return broken;
    // A winner that has given way in turn has its own defeat to explain the outage.
    if (world[defeat.winner].runs && HasStoppedAllWrites(met, world, defeat))
      return "B: no side takes writes";
  }
  for (int caller = 0; caller < world.size(); ++caller) {
    for (int called = 0; called < world.size(); ++called) {
      if (const std::string_view broken = CheckOneWriter(world, caller, called); !broken.empty())
        return broken;
    }
  }
  return "";
}

}  // namespace

std::optional<Outcome> Play(World before, Step step) {
  // The end of a quorum by the operator's own stop is no harm.
  if (step.StopsMember()) before.Take({Step::kStop, step.machine});
  Outcome outcome{before, ""};
  if (!outcome.world.Take(step)) return std::nullopt;
  outcome.broken = Check(before, outcome.world);
  return outcome;
}

}  // namespace kvd::stories
