#include "operator/faults.h"

#include "absl/strings/str_cat.h"

namespace kvd::sim {

Faults::Faults(Fleet& fleet) : fleet_(fleet), random_(fleet.world().RandomFor("faults")) {}

void Faults::Begin() {
  active_ = random_.Chance(0.8);
  longest_pause_ = std::chrono::milliseconds(random_.Chance(0.5) ? 800 : 3000);
  next_ = fleet_.world().Now() + UpTo(longest_pause_ / 2, random_);
}

void Faults::End() {
  if (active_) fleet_.world().Note("the faults end");
  active_ = false;
  fleet_.network().Heal();
  for (Machine& machine : fleet_.machines()) machine.care.down_until = {};
}

void Faults::Pass() {
  if (!active_ || fleet_.world().Now() < next_) return;
  next_ = fleet_.world().Now() + UpTo(longest_pause_, random_);
  Strike();
}

void Faults::Strike() {
  World& world = fleet_.world();
  const size_t size = fleet_.machines().size();
  Machine& machine = fleet_.machines()[random_.Below(size)];
  const uint64_t dice = random_.Below(10);
  if (dice < 3) {
    if (machine.care.held || !machine.has_process()) return;
    world.Count(Occurrence::kCrash, machine.name());
    dice == 0 ? machine.Kill() : machine.LosePower();
    machine.care.down_until = world.Now() + UpTo(std::chrono::seconds(2), random_);
  } else if (dice < 6) {
    const double share = dice == 3 ? 0.5 : 1;
    for (size_t other = 0; other < size; ++other) {
      if (other == machine.number() || !random_.Chance(share)) continue;
      world.Count(Occurrence::kCut, absl::StrCat(machine.name(), " from m", other));
      fleet_.network().Cut(machine.number(), other);
    }
  } else if (dice == 6) {
    world.Note("the network loses messages");
    fleet_.network().SetLoss(0.3 * random_.Unit());
  } else {
    world.Note("the network heals");
    fleet_.network().Heal();
  }
}

StartObstacle Faults::DrawObstacle() {
  return active_ && random_.Chance(0.1) ? RandomObstacle(random_) : StartObstacle();
}

StartObstacle RandomObstacle(base::Random& random) {
  if (random.Chance(0.5)) return {.port_in_use = true};
  return {.power_loss_at_write = random.Between(1, random.Chance(0.5) ? 10 : 45)};
}

}  // namespace kvd::sim
