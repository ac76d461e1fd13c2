// What each member knows from the log about the time that leases have left, so that it can go on from there when it
// becomes the leader (docs/decisions/0059-lease-time.md).
//
// A count holds only while every leader has promised to log the renewals of counted leases. After a term without that
// promise, as under a leader of etcd, all counts are void, and the next leader gives each lease its whole TTL.
//
// Thread-safety: thread-compatible. Units: `now` and results are on the member's LeaseClock. Errors: none.
#pragma once

#include <cstdint>
#include <optional>
#include <utility>

#include "base/clock.h"
#include "server/lease/lease_entry.h"

namespace kvd::server {

class LeaseCounter {
 public:
  // The part of a lease that belongs to the counter.
  struct Count {
    enum class Kind : uint8_t {
      kUnknown,   // this member does not count it, but others may
      kRenewed,   // no member counts it
      kOwnClock,  // since its grant
      kLogClock,  // the lease's record has the end too
    };
    base::Nanos end{0};
    uint32_t generation = 0;
    Kind kind = Kind::kUnknown;
  };

  Count OfGrant(base::Nanos end) const { return {end, generation_, Count::Kind::kOwnClock}; }
  Count OfLoggedEnd(base::Nanos end) const { return {end, generation_, Count::Kind::kLogClock}; }

  // Nothing if the lease is not counted here.
  std::optional<base::Nanos> EndOf(const Count& count) const {
    if (count.generation != generation_) return std::nullopt;
    if (count.kind == Count::Kind::kOwnClock) return count.end;
    if (count.kind == Count::Kind::kLogClock) return count.end + offset_;
    return std::nullopt;
  }
  // Whether the log's last reading was at least `by` after the end of the lease.
  bool WasOverdue(const Count& count, base::Nanos by) const {
    return count.kind == Count::Kind::kLogClock && EndOf(count) && count.end + by <= time_.now;
  }

  // After the leases of a store were loaded. `stored` is void if later terms have been applied without it.
  void Recover(const std::optional<StoredLeaseClock>& stored, uint64_t applied_term, base::Nanos now) {
    term_ = applied_term;
    term_began_ = last_term_began_ = now;
    is_promised_ = stored && stored->term == applied_term;
    if (!is_promised_ || stored->time.clock_term == 0) return Forget();
    SetTime(stored->time, now);
  }
  // Before the first entry of a term is applied.
  void BeginTerm(uint64_t term, base::Nanos now) {
    if (std::exchange(term_, term) == term) return;
    last_term_began_ = std::exchange(term_began_, now);
    if (!std::exchange(is_promised_, false)) Forget();
  }
  void Promise() { is_promised_ = true; }
  // False if the reading is of another clock than the one before. The caller must then replace each count of the kind
  // kLogClock.
  bool SetTime(const LogTime& time, base::Nanos now) {
    offset_ = now - time.now;
    return std::exchange(time_, time).clock_term == time.clock_term;
  }
  void Forget() {
    ++generation_;
    time_ = {};
  }

  StoredLeaseClock stored() const { return {term_, time_}; }
  // The reading that the log's clock would have now.
  LogTime TimeAt(base::Nanos now) const { return {time_.clock_term, now - offset_}; }
  // How long the term before this one has lasted, or the part of it since the start of this member.
  base::Nanos last_term_length() const { return term_began_ - last_term_began_; }

 private:
  uint32_t generation_ = 0;  // counts of an earlier one are void
  uint64_t term_ = 0;
  bool is_promised_ = false;  // for term_
  base::Nanos term_began_{0};
  base::Nanos last_term_began_{0};
  LogTime time_;           // the last reading
  base::Nanos offset_{0};  // the own clock minus that of the log
};

}  // namespace kvd::server
