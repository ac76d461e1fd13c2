// Crashes and network faults that occur while the operator works. They spare the processes that the operator
// holds, and never damage what a disk has synced.
//
// Thread-compatible. Borrows the fleet.
#pragma once

#include "operator/fleet.h"

namespace kvd::sim {

class Faults {
 public:
  explicit Faults(Fleet& fleet);

  void Begin();
  // Heals the network. Members that are down may start at once.
  void End();
  // Causes a fault from time to time. Not from a task.
  void Pass();
  // What goes wrong in the next start: usually nothing.
  StartObstacle DrawObstacle();

 private:
  void Strike();

  Fleet& fleet_;
  base::Random random_;
  bool active_ = false;
  base::Nanos longest_pause_{0};
  base::Nanos next_{0};
};

// A port that is in use, or a power loss during the start.
StartObstacle RandomObstacle(base::Random& random);

}  // namespace kvd::sim
