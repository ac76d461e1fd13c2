// Adds the read replicas of a run while the faults go on, and checks that none of them ever votes. Every second one is
// added as a plain learner, as `etcdctl member add --learner` does, and asks for its role itself.
//
// Thread-compatible. Borrows its arguments.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "base/random.h"
#include "sim_cluster.h"
#include "swarm.h"
#include "verdict.h"

namespace kvd::sim {

class ReplicaJoins {
 public:
  ReplicaJoins(SimCluster& cluster, const Swarm& swarm, Verdict& verdict);

  // Does nothing in a run without read replicas.
  void Start();
  // Proposes no further additions. Members that have been added still start.
  void Stop() { stopped_ = true; }
  void CheckRoles();

 private:
  struct Joiner {
    size_t slot = 0;
    server::Member member = {};
    uint64_t first_life = 0;
  };

  void Round();
  void Advance(Joiner& joiner, size_t on);
  bool CannotAsk(const Joiner& joiner, server::Node& other);

  SimCluster& cluster_;
  Verdict& verdict_;
  base::Random random_;
  std::vector<Joiner> joiners_;
  bool stopped_ = false;
};

}  // namespace kvd::sim
