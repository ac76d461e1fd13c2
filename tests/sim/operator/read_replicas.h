// Read replicas beside the voters of a run with an operator. They join by themselves under state `auto`, and otherwise
// after `member add` with --read-replica or --learner. They crash, lose their disks, are removed, and start without
// their flag, while the operator takes the usual steps on the voters. After a restore or a forced cluster the operator
// lets them join again with empty disks. Clients read at them under the checks of operator_run.h, and:
//
//   read replica   no voter counts one of them as a voter, and none serves without its flag
//   false alarm    a replica exits only if the operator has touched it, or has begun another epoch
//   liveness       in the end all replicas serve the wanted epoch; an untouched one needs no help for that
//
// Thread-compatible. Settle and Disturb run the simulation. Borrows its arguments.
#pragma once

#include <cstddef>
#include <deque>

#include "operator/clients.h"
#include "operator/fleet.h"

namespace kvd::sim {

class ReadReplicas {
 public:
  // With a count of 0 the functions leave the run as it is.
  ReadReplicas(Fleet& fleet, Clients& clients, size_t count);

  // Restarts processes, crashes some, and sends reads. Not from a task.
  void Pass();
  // One step of the operator on one replica. REQUIRES: Settle was called.
  void Disturb();
  // Returns when all replicas serve. REQUIRES: the voters are whole, and the faults have ended.
  void Settle();
  void KillAll();

 private:
  void Tend(Machine& replica);
  void CheckIsNoVoter(const Machine& replica);
  void StartWithoutFlag(Machine& replica);
  // Gives the replica an empty disk, and whatever else it needs to join.
  void Join(Machine& replica);
  // Repeats the change at a voter until the replica's address has an entry, or has none.
  void SetEntry(const Machine& replica, bool present);

  Fleet& fleet_;
  World& world_;
  Clients& clients_;
  base::Random random_;
  std::deque<Machine> replicas_;
  int choice_ = -1;  // of the epoch that the replicas have joined
  bool settling_ = false;
  base::Nanos next_{0};
};

}  // namespace kvd::sim
