// Charges the memory of one client connection to the budget of all requests (base/memory_budget.h), and
// decides what the connection may do while memory is short:
//
//   - a connection whose requests take much receives no more data of requests until there is room;
//   - when the reserve is used up, a connection that holds something gets no new calls;
//   - a connection whose client does not read its answers is closed, because nothing else frees them;
//   - a connection with much memory in calls that have been open for long is closed, for example one with
//     thousands of idle streams. The largest holders are closed first.
//
// Thread: the connection's I/O thread.
#pragma once

#include <cstddef>
#include <cstdint>

#include "base/clock.h"
#include "base/memory_budget.h"
#include "net/timer_wheel.h"

namespace kvd::net {

class Connection;
struct ConnectionLoad;

class ConnectionMemory final : private WheelTimer {
 public:
  // `budget` null: no limit.
  ConnectionMemory(Connection& connection, base::MemoryBudget* budget);

  // What the connection holds now.
  void Set(const ConnectionLoad& load);
  // The connection is closed.
  void Release();

  base::MemoryBudget& budget() const { return charge_.budget(); }
  bool MayReceive() const { return !charge_.is_much() || budget().HasRoomForMore(); }
  bool MayCall() const { return charge_.charged() == 0 || budget().HasRoom(); }

 private:
  void OnTimer() override;
  bool IsWatched(const ConnectionLoad& load) const;
  // True if the calls that began before `now` - `limit` take too much for the time for which memory has been
  // short.
  bool HoldsTooMuchForLong(base::Nanos now, base::Nanos limit);
  void BeginInterval(const ConnectionLoad& load);

  Connection& connection_;
  base::MemoryCharge charge_;
  // The present interval: when it began, how much the client had taken by then, and how much more it has to
  // take within FrontDoorOptions::stall_limit.
  base::Nanos begun_{0};
  uint64_t taken_ = 0;
  uint64_t due_ = 0;
  base::Nanos short_since_{0};  // since when memory has been short without a break; 0: it is not
};

}  // namespace kvd::net
