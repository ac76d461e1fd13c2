// The routine part of an operator's work. It restarts processes as a service manager does, follows the advice
// of a member that has exited, and checks that the cluster is whole in the end. It also decides whether an
// exit is a false alarm.
//
// Thread-compatible. All functions but Pass run the simulation. Borrows its arguments.
#pragma once

#include <functional>
#include <optional>

#include "operator/clients.h"
#include "operator/faults.h"
#include "operator/fleet.h"

namespace kvd::sim {

class Caretaker {
 public:
  Caretaker(Fleet& fleet, Clients& clients, Faults& faults);

  // Judges the processes that have ended, and starts those that should run. Not from a task.
  void Pass();
  // Works on the cluster for some time, and then without faults until all machines serve the wanted epoch.
  // Nobody is a suspect afterwards.
  void Settle();
  // `kvctl member remove`, repeated until it has succeeded.
  void Remove(const Machine& machine);
  // Returns once all machines that are not held have applied a write that was sent after the call.
  void AwaitWriteOnOthers();

 private:
  using Change = std::function<void(server::MembershipChanges&, server::MembershipChanges::Callback)>;

  void Judge(Machine& machine, const Machine::Exit& exit);
  // Repeats `attempt` until it returns true. Ends the faults if that takes long, and fails if it still does.
  void Insist(const std::string& goal, const std::function<bool()>& attempt);
  // A random machine that serves the wanted epoch and has a leader; null if there is none.
  Machine* Contact();
  bool Ask(Machine& contact, const Change& change);

  bool TendFor(base::Nanos limit);
  void Tend(Machine& machine, Machine& contact);
  void Recover(Machine& machine, Machine& contact);
  void RecoverSilentSuspects();
  bool KnowsMajority(const Machine& machine);
  bool IsWhole();
  bool Succeeds(const Clients::Request& request);

  Fleet& fleet_;
  World& world_;
  Clients& clients_;
  Faults& faults_;
  base::Random random_;
};

}  // namespace kvd::sim
