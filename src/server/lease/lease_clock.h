// The time by which leases expire: monotonic time without the time in which the member has no leader, and without the
// pauses of the process, such as those of a frozen container or virtual machine. Clients cannot renew then, so it does not
// count against their leases.
//
// A periodic Tick shows that the process runs. The clock stands still while a tick is overdue. Each tick advances it by
// its interval at least, so repeated pauses keep no lease for ever.
//
// Thread-safety: thread-compatible. Ownership: borrows the clock. Errors: none.
#pragma once

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/clock.h"

namespace kvd::server {

class LeaseClock {
 public:
  // The clock stands still until Start.
  LeaseClock(const base::Clock& clock, base::Nanos tick_interval) : clock_(clock), interval_(tick_interval) {}

  // Ticks follow from now on.
  void Start() {
    Stop();
    left_out_ = clock_.Monotonic() - ticked_at_;
    is_stopped_ = false;
  }
  void Stop() {
    settled_ = ticked_at_ = Now();
    was_paused_ = false;
    is_stopped_ = true;
  }
  void Tick() {
    const base::Nanos running = Running();
    const base::Nanos now = std::min(running, Limit());
    was_paused_ = now < running;
    left_out_ += running - now;
    settled_ = std::exchange(ticked_at_, now);
  }

  // Never decreases.
  base::Nanos Now() const { return std::min(Running(), Limit()); }
  // The time up to which the process has read its clients' renewals. That is Now, except during a pause and for one
  // tick after it: the pause may have begun right after the tick before.
  base::Nanos Settled() const {
    if (was_paused_) return settled_;
    const base::Nanos running = Running();
    return running > Limit() ? ticked_at_ : running;
  }

 private:
  // A tick that is later is overdue. With the interval, it is less than a client has left of the shortest TTL.
  static constexpr base::Nanos kTolerance = std::chrono::milliseconds(250);

  base::Nanos Running() const { return is_stopped_ ? ticked_at_ : clock_.Monotonic() - left_out_; }
  base::Nanos Limit() const { return ticked_at_ + interval_ + kTolerance; }

  const base::Clock& clock_;
  const base::Nanos interval_;
  base::Nanos left_out_{0};
  base::Nanos ticked_at_{0};
  base::Nanos settled_{0};   // the time of the tick before
  bool was_paused_ = false;  // the last tick was overdue
  bool is_stopped_ = true;
};

}  // namespace kvd::server
