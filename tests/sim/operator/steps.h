// What the operator does to a whole cluster, on purpose or by mistake. Each step marks the members that may
// exit because of it, and tells the fleet which epoch shall serve. operator_run.h lists the limits.
//
// Thread-compatible. The functions run the simulation. Borrows its arguments.
#pragma once

#include <cstddef>
#include <memory>
#include <vector>

#include "operator/backups.h"
#include "operator/caretaker.h"
#include "operator/fleet.h"
#include "operator/read_replicas.h"

namespace kvd::sim {

class Steps {
 public:
  Steps(Fleet& fleet, Caretaker& caretaker, ReadReplicas& replicas);

  // Sometimes wipes an initial member just after its first start. REQUIRES: no machine has started.
  void DisturbFounding();
  // Sometimes saves a backup or the copy of a disk for later steps. REQUIRES: the cluster is whole.
  void Prepare();
  // REQUIRES: Prepare was called, and the cluster was whole since.
  void TakeOne();

 private:
  using Machines = std::vector<Machine*>;
  struct DiskCopy {
    Machine* machine = nullptr;
    int choice = 0;  // of the epoch that it had
    std::unique_ptr<MachineDisk> disk;
  };

  // So many machines, in random order.
  Machines Pick(size_t count);
  size_t SizeOfMinority();
  void Pause(base::Nanos longest);
  void MoveAll();
  // Starts a process on a held machine. True if it runs.
  bool TryStart(Machine& machine, const StartObstacle& obstacle);
  void EmptyDisk(Machine& machine);

  void Wipe();
  void WipeMajority();
  void RollBack();
  void Restore();
  void RestoreMinority();
  void RestoreMajority(size_t count);
  void Force(Machine& survivor, bool may_give_up);
  // A majority is down, or goes on behind a cut link.
  void FailOver();
  // `kvutl recover`, perhaps on several machines at once, with old machines that boot afterwards.
  void Recover();
  void RecoverBesideQuorum();
  // Lets the old machines run, and checks what a recovered member promises. `term`: of the old epoch.
  // `may_be_unknown`: neither the source nor the disk of the recovered member need show that epoch.
  void CheckRecoveredMember(Machine& successor, uint64_t old_epoch, uint64_t term,
                            bool may_be_unknown = false);
  void Leave();
  void MoveOne();
  void FailStart();
  void Differ();

  Fleet& fleet_;
  World& world_;
  Caretaker& caretaker_;
  ReadReplicas& replicas_;
  Backups backups_;
  base::Random random_;
  std::vector<DiskCopy> copies_;
  int tokens_ = 0;
};

}  // namespace kvd::sim
