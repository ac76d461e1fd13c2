// Checks the preferred leader (server/features/preferred_leader/preferred_leader.h) in runs whose members have priorities, and moves the
// leadership as an operator does. Failures are reported as "priority":
//
//   - a transfer for a priority goes to a member whose priority is not higher, or that has just started
//   - it comes from a leader that is new, has just made another one, or was told to hold the leadership
//   - there are more of them than the time allows
//   - without faults, the voter with the highest priority does not lead in the end
//
// Does nothing in other runs. Thread-compatible.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/random.h"
#include "sim_cluster.h"
#include "swarm.h"
#include "verdict.h"

namespace kvd::sim {

// Gives the members priorities for some seeds, and frequent restarts for some of those.
Swarm WithPriorities(Swarm swarm);

class Priorities {
 public:
  using Note = std::function<void(const std::string&)>;
  // Runs the simulation until `done`, for at most `limit`. True if done.
  using Advance = std::function<bool(base::Nanos limit, const std::function<bool()>& done)>;

  Priorities(SimCluster& cluster, const Swarm& swarm, Verdict& verdict, Note note);

  // After every step.
  void Check();
  // After the faults have ended. `budget` is the time that the cluster may take beyond its waits.
  void AwaitPreferred(base::Nanos budget, const Advance& advance);

 private:
  struct Seen {
    uint64_t life = 0;
    bool runs = false;
    base::Nanos started{0};
    base::Nanos long_life_ended{0};  // of the last process that ran for a whole delay; 0: none
    uint64_t transfers = 0;
    uint64_t term = 0;          // in which it has led last
    base::Nanos not_before{0};  // for its next transfer in that term
  };

  void Observe(size_t member);
  void OnTransfer(size_t leader, uint64_t target_id);
  void MoveLeader();
  bool PreferredLeads();
  // The least that a member's clock can take for `time`.
  base::Nanos AtLeast(base::Nanos time) const;
  base::Nanos delay() const { return swarm_.cluster.node.settings.leader_priority_delay; }
  base::Nanos Now() const { return cluster_.scheduler().clock().Monotonic(); }

  SimCluster& cluster_;
  const Swarm& swarm_;
  Verdict& verdict_;
  const Note note_;
  base::Random random_;
  const base::Nanos began_;
  std::vector<Seen> seen_;  // by member
  int64_t transfers_ = 0;
  base::Nanos next_move_;
};

}  // namespace kvd::sim
