// The machines of a run, and which cluster the operator wants on them.
//
// Thread-compatible. Borrows the world.
#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <vector>

#include "operator/address_network.h"
#include "operator/ledger.h"
#include "operator/machine.h"
#include "support/mem_file_system.h"

namespace kvd::sim {

class Fleet {
 public:
  // Draws the size and the settings of the cluster from the seed. Starts nothing.
  explicit Fleet(World& world);

  World& world() { return network_.world(); }
  AddressNetwork& network() { return network_; }
  const ProcessSurroundings& surroundings() const { return surroundings_; }
  Ledger& ledger() { return ledger_; }
  base::MemFileSystem& archive() { return archive_; }
  bool has_archive() const { return !surroundings_.common.backup_to.empty(); }
  // Whether the members have --initial-cluster-state=auto.
  bool has_cluster_file() const { return !surroundings_.common.cluster_file.empty(); }
  bool is_auto() const { return surroundings_.common.initial_cluster_state == server::ClusterState::kAuto; }
  std::deque<Machine>& machines() { return machines_; }
  size_t majority() const { return machines_.size() / 2 + 1; }

  // A peer URL that no machine has had.
  std::string NewUrl();
  // --initial-cluster with all machines at their present addresses.
  std::string InitialCluster() const;
  // Gives a machine the flags of an initial member of the cluster of all machines.
  void SetInitialMemberFlags(Machine& machine, const std::string& token) const;

  // Allows one founding. Each directory that an initial member creates from now on belongs to it.
  void ChooseFounding();
  // The choice whose epoch shall serve.
  int wanted() const { return wanted_; }
  void Want(int choice) { wanted_ = choice; }
  // Tells the ledger the epochs that the members have.
  void RecordEpochs();
  // Whether the machine serves clients in the wanted epoch.
  bool Serves(const Machine& machine) const;
  std::string Describe() const;

 private:
  AddressNetwork network_;
  Ledger ledger_;
  base::MemFileSystem archive_;
  ProcessSurroundings surroundings_;
  std::deque<Machine> machines_;
  int urls_ = 0;
  int wanted_ = 0;
};

}  // namespace kvd::sim
