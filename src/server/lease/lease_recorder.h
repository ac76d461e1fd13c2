// Decides what the leader of one term writes to the log about leases, and when (docs/decisions/0059-lease-time.md).
//
// A lease is *open* while other members may count its time. Its next renewal must then go through the log, which closes
// it. A lease is open from its grant on, and again after it has gone without a renewal for a long time.
//
// Entries must reach the log in the order in which this class has made them.
//
// Thread-safety: thread-compatible. Units: times are on the leader's LeaseClock, unless they are called `real`.
// Errors: none.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>

#include "base/clock.h"
#include "server/lease/lease_entry.h"

namespace kvd::server {

class LeaseRecorder {
 public:
  // The part of a lease that belongs to the recorder of the present term.
  struct Lease {
    base::Nanos end{0};      // the TTL after its last renewal, without what a new leader adds
    uint64_t listed_in = 0;  // the number of the last entry that has its end
    int32_t interval_s = 0;  // IntervalOf while it is open, otherwise 0
    bool is_queued = false;

    bool is_open() const { return interval_s > 0; }
  };

  // `time`: the reading of the log's clock at `now`.
  LeaseRecorder(const LogTime& time, base::Nanos now)
      : clock_term_(time.clock_term), offset_(now - time.now), began_(now), timed_at_(now) {}

  // How old the log's knowledge of an open lease may get. A lease gains that much if all members crash.
  static base::Nanos IntervalOf(int64_t ttl_s);
  // A lease that has no renewal for this long is opened. The usual clients renew after a third or half of the TTL.
  static base::Nanos SilenceOf(base::Nanos ttl);

  void Open(Lease& lease, int64_t ttl_s, base::Nanos now);
  void Close(Lease& lease);
  bool has_open_leases() const { return !intervals_.empty(); }
  // The next entries will have the end of this open lease.
  void Queue(int64_t id, Lease& lease);
  // Removes the first lease from the queue; 0 if there is none. It may have ended or been closed since.
  int64_t TakeQueued();
  size_t queued() const { return queue_.size(); }

  // Makes an entry due now.
  void Hurry() { is_urgent_ = true; }
  // `settled`: the time up to which leases expire.
  bool IsDue(base::Nanos settled, base::Nanos real) const;
  // Begins the next entry that has the time.
  LeaseEntry NextEntry(base::Nanos settled, base::Nanos real);
  // Begins an entry of renewals.
  uint64_t NextNumber() { return ++entries_; }
  // The number of the entry that was begun last; 0 before the first.
  uint64_t entries() const { return entries_; }
  base::Nanos OnLogClock(base::Nanos time) const { return time - offset_; }

 private:
  const uint64_t clock_term_;
  const base::Nanos offset_;
  const base::Nanos began_;
  std::map<int32_t, size_t> intervals_;  // the number of open leases with each
  std::deque<int64_t> queue_;
  bool is_urgent_ = false;
  uint64_t entries_ = 0;
  base::Nanos timed_at_;       // the last entry, or the time since which there are open leases
  base::Nanos real_ahead_{0};  // how far the real time was ahead of the reading in the last entry
};

}  // namespace kvd::server
