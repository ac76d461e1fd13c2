// The rates of one limit, as one member sees them: a token bucket for keys and one for bytes, each with the tokens of one
// second. A write may begin while neither bucket is empty, and pays its whole cost. So a write of any size can pass, and
// the writes after it wait for its debt.
//
// The object outlasts a change of its limit, so that waiting writes keep their places.
//
// Thread-safe. Times are monotonic.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>

#include "base/clock.h"
#include "base/mutex.h"

namespace kvd::server {

struct WriteCost {
  int64_t puts = 0;
  int64_t bytes = 0;

  WriteCost& operator+=(WriteCost more) {
    puts += more.puts;
    bytes += more.bytes;
    return *this;
  }
  WriteCost operator-() const { return {-puts, -bytes}; }
};

class WriteRate {
 public:
  // `id` is above 0, and differs from that of every other rate of this member.
  explicit WriteRate(uint64_t id) : id_(id) {}
  uint64_t id() const { return id_; }

  // 0 is no limit. Fills the buckets.
  void Set(WriteCost per_second, base::Nanos now);
  // How long a write must wait that has `ahead` before it, beside what is promised.
  base::Nanos Wait(base::Nanos now, WriteCost ahead = {});
  // This member will write so much. A negative cost takes that back, whether or not the write was applied.
  void Promise(WriteCost cost) {
    promised_puts_ += cost.puts;
    promised_bytes_ += cost.bytes;
  }
  // Writes of any member were applied. `largest` is the most that one transaction has cost.
  void Count(WriteCost all, WriteCost largest, base::Nanos now);
  // The same for writes that must leave no debt. They take only the tokens that are there.
  void Drain(WriteCost cost, base::Nanos now);

  // The writes that wait at this member and fall under this limit.
  int waiting() const { return waiting_; }
  void AddWaiting(int writes) { waiting_ += writes; }

 private:
  struct Bucket {
    double SecondsToWait(int64_t promised, int64_t ahead) const;
    void Take(int64_t all, int64_t largest);

    double rate = 0;
    double left = 0;
  };
  void Refill(base::Nanos now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const uint64_t id_;
  std::atomic<int64_t> promised_puts_{0};
  std::atomic<int64_t> promised_bytes_{0};
  std::atomic<int> waiting_{0};
  base::Mutex mutex_;
  Bucket puts_ ABSL_GUARDED_BY(mutex_);
  Bucket bytes_ ABSL_GUARDED_BY(mutex_);
  base::Nanos filled_at_ ABSL_GUARDED_BY(mutex_){0};
};

// Renewals of Kubernetes' Lease objects wait only for their own rate, and leave no debt in the other one. So neither kind
// of write starves the other, and a client that writes both kinds gets at most twice the limit.
struct LimitRates {
  std::shared_ptr<WriteRate> all, renewals;  // both are null if the limit has no rate

  const std::shared_ptr<WriteRate>& ToWaitFor(bool is_renewal) const { return is_renewal ? renewals : all; }
};

}  // namespace kvd::server
