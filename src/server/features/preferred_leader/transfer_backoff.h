// How long a member must be stable before it gets the leadership for its priority. The time grows with the recent
// transfers for that reason in the whole cluster, whether they succeeded or not.
//
// Each transfer adds 30 delays to a debt, which then runs down with the clock. Members pass the debt on in their
// messages (leader_message.h), so it survives a change of leader and the crash of the preferred member.
//
// Thread-safety: thread-compatible. Times are monotonic.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>

#include "base/clock.h"

namespace kvd::server {

class TransferBackoff {
 public:
  struct Record {
    uint64_t transfers = 0;  // that the debt includes; orders the records of different members
    base::Nanos debt{0};
  };

  // `delay` is --leader-priority-delay, and positive.
  explicit TransferBackoff(base::Nanos delay) : delay_(delay) {}

  base::Nanos Wait(base::Nanos now) const {
    const int64_t recent = (Debt(now) + Cost() - base::Nanos(1)) / Cost();
    return delay_ * kDelays[static_cast<size_t>(std::min(recent, kMostRecent))];
  }
  void OnTransfer(base::Nanos now) { Adopt({transfers_ + 1, Debt(now) + Cost()}, now); }

  Record record(base::Nanos now) const { return {transfers_, Debt(now)}; }
  // Takes only a newer record. Taking the larger debt would add the delay of each message to it.
  void Merge(const Record& other, base::Nanos now) {
    if (other.transfers > transfers_) Adopt(other, now);
  }

 private:
  // By the number of recent transfers. With the default of 10 s: at most three transfers in a minute, and a member
  // that has failed four times still leads within 30 s.
  static constexpr std::array<int, 8> kDelays = {1, 2, 2, 2, 2, 6, 12, 30};
  static constexpr auto kMostRecent = static_cast<int64_t>(kDelays.size() - 1);

  base::Nanos Cost() const { return delay_ * kDelays.back(); }
  base::Nanos Debt(base::Nanos now) const { return std::max(paid_at_ - now, base::Nanos(0)); }
  void Adopt(const Record& newer, base::Nanos now) {
    transfers_ = newer.transfers;
    paid_at_ = std::max(paid_at_, now + std::min(newer.debt, Cost() * (kMostRecent + 1)));
  }

  const base::Nanos delay_;
  uint64_t transfers_ = 0;
  base::Nanos paid_at_{0};
};

}  // namespace kvd::server
