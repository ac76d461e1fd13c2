// Clients that write and read at every member that serves, whichever epoch it has, and tell the ledger what
// they get.
//
// Thread-compatible. Borrows the fleet.
#pragma once

#include <cstdint>
#include <memory>

#include "operator/fleet.h"

namespace kvd::sim {

class Clients {
 public:
  enum class Progress { kWaiting, kFailed, kDone };
  // Stays kWaiting if the process ends.
  using Request = std::shared_ptr<const Progress>;

  explicit Clients(Fleet& fleet);

  // Sends a request from time to time.
  void Pass();
  Request Put(Machine& machine);
  Request LinearizableRead(Machine& machine);

 private:
  // Whether the machine serves in an epoch that the ledger knows.
  bool CanAsk(const Machine& machine);
  void Show(const Machine& machine, uint64_t epoch, int64_t revision, const Writes& promised);

  Fleet& fleet_;
  base::Random random_;
  base::Nanos next_{0};
  size_t writes_ = 0;
};

}  // namespace kvd::sim
