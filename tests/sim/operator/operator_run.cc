#include "operator/operator_run.h"

#include "operator/caretaker.h"
#include "operator/clients.h"
#include "operator/faults.h"
#include "operator/fleet.h"
#include "operator/read_replicas.h"
#include "operator/steps.h"
#include "operator/world.h"

namespace kvd::sim {

RunResult RunWithOperator(uint64_t seed, bool with_read_replicas, const RunOptions& options) {
  World world(seed, options.log_events);
  base::Random random = world.RandomFor("run");
  Fleet fleet(world);
  Clients clients(fleet);
  Faults faults(fleet);
  Caretaker caretaker(fleet, clients, faults);
  ReadReplicas replicas(fleet, clients, with_read_replicas ? 2 : 0);
  Steps steps(fleet, caretaker, replicas);
  world.SetPass([&] {
    fleet.RecordEpochs();
    faults.Pass();
    caretaker.Pass();
    clients.Pass();
    replicas.Pass();
  });

  fleet.ChooseFounding();
  for (Machine& machine : fleet.machines()) machine.care.down_until = UpTo(std::chrono::seconds(1), random);
  if (random.Chance(0.5)) faults.Begin();
  steps.DisturbFounding();
  caretaker.Settle();
  replicas.Settle();
  for (uint64_t left = random.Chance(0.25) ? 3 : 2; left > 0 && !world.verdict().failed(); --left) {
    steps.Prepare();
    faults.Begin();
    world.RunFor(UpTo(std::chrono::seconds(1), random));
    replicas.Disturb();
    steps.TakeOne();
    caretaker.Settle();
    replicas.Settle();
  }
  // Requests that are still open must not outlive the clients.
  for (Machine& machine : fleet.machines()) machine.Kill();
  replicas.KillAll();

  RunResult result;
  result.failed = world.verdict().failed();
  result.checker = world.verdict().checker();
  result.what = world.verdict().what();
  result.trace = world.scheduler().TraceHash();
  result.simulated = world.Now();
  return result;
}

}  // namespace kvd::sim
