// What one member has counted for one limit, and the limit's decision on a request.
//
// Thread-safe. Ownership: borrows the store. Sizes are in bytes.
#pragma once

#include <atomic>
#include <cstdint>
#include <optional>
#include <string>

#include "absl/functional/function_ref.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "common/errors/error.h"
#include "common/formats/write_limit.h"
#include "server/features/limits/space_rule.h"

namespace kvdpb {
class LimitUse;
}
namespace kvd::storage {
class Store;
}

namespace kvd::server {

class LimitAccount {
 public:
  struct Refusal {
    Error error;
    std::string limit;  // names it
    std::string use;    // continues that text; it can tell of keys that the client may not read
  };

  LimitAccount(WriteLimit limit, const storage::Store& store, base::Nanos now);

  const WriteLimit& limit() const { return limit_; }

  // Whether the puts are far from the limit of bytes. It does not ask the store, so `sizes` may be too large.
  bool HasAmpleSpace(const PutSizes& sizes, FreeSpace free) const;
  // Both count and log a refusal. See JudgeSpace for `marks_deletions`.
  std::optional<Refusal> CheckRate(base::Nanos now);
  std::optional<Refusal> CheckSpace(const PutSizes& sizes, FreeSpace free,
                                    absl::FunctionRef<bool()> marks_deletions, base::Nanos now);

  // This member has proposed a request; the request has ended.
  void Begin(const PutSizes& sizes);
  void End(const PutSizes& sizes);
  // Changes of any member were applied: `bytes` of records, and `puts`, up to `largest` of them by one transaction.
  void Count(int64_t bytes, int64_t puts, int64_t largest, base::Nanos now);
  // The store has changed without Count.
  void MeasureAgain() { Measure({}); }

  // What keys and old revisions lack up to the limit.
  int64_t Promised();
  kvdpb::LimitUse Report(FreeSpace free, base::Nanos now);

 private:
  PrefixSpace Measure(FreeSpace free);
  PrefixSpace WithPutsUnderWay(PrefixSpace space) const;
  std::string Subject() const;
  Refusal Describe(const PrefixSpace& space, bool by_history) const;
  Refusal Refuse(Refusal refusal, base::Nanos now);
  void Refill(base::Nanos now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const WriteLimit limit_;
  const std::string range_end_;
  const storage::Store& store_;
  // Of requests that this member has proposed and not applied.
  std::atomic<int64_t> puts_under_way_{0};
  std::atomic<int64_t> bytes_under_way_{0};
  std::atomic<int64_t> growth_under_way_{0};
  // The live bytes are at most `live_base_ + written_`. With old revisions they are at most `total_base_ + written_`.
  std::atomic<int64_t> written_{0};
  std::atomic<int64_t> live_base_{0};
  std::atomic<int64_t> total_base_{0};

  base::Mutex mutex_;
  double left_ ABSL_GUARDED_BY(mutex_);  // writes that may begin now: those of a second at most
  base::Nanos counted_at_ ABSL_GUARDED_BY(mutex_);
  uint64_t puts_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t refusals_ ABSL_GUARDED_BY(mutex_) = 0;
  std::string last_reason_ ABSL_GUARDED_BY(mutex_);
  base::Nanos refused_at_ ABSL_GUARDED_BY(mutex_) = base::Nanos::min();
  base::Nanos logged_at_ ABSL_GUARDED_BY(mutex_) = base::Nanos::min();
};

}  // namespace kvd::server
