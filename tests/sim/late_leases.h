// Checks that a lease which its client has abandoned ends in time, however often the leader changes (reported as "lease
// late"). Only the time counts in which the cluster is calm: all members run and keep up with one leader, and no renewal
// holds up the expiry.
//
// Thread-compatible. Borrows the cluster.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "history.h"
#include "sim_cluster.h"
#include "swarm.h"
#include "truth.h"
#include "verdict.h"

namespace kvd::sim {

class LateLeases {
 public:
  LateLeases(SimCluster& cluster, const Swarm& swarm) : cluster_(cluster), swarm_(swarm) {}

  // To be called after each step.
  void Observe();
  void Check(const Ops& ops, const Truth& truth, Verdict& verdict) const;

 private:
  struct Sample {
    base::Nanos at{0};
    bool is_calm = false;
    uint64_t lives = 0;       // the sum over the members; it grows with each end and each start
    uint64_t snapshots = 0;   // likewise
    uint64_t last_index = 0;  // of the leader
  };
  struct Term {
    base::Nanos began{0};
    uint64_t first_index = 0;  // of its leader, when it was first seen
    bool has_settled = false;  // the leader has applied an entry of its own after the first
  };

  void ObserveTerms(base::Nanos now);
  // How much calm time a lease may live from `from` on, if it still lives at `to`.
  base::Nanos Allowed(base::Nanos ttl, bool was_renewed, const Sample& from, const Sample& to) const;

  SimCluster& cluster_;
  const Swarm& swarm_;
  std::vector<Sample> samples_;
  std::map<uint64_t, Term> terms_;
};

}  // namespace kvd::sim
