// What one member has counted for one limit, and the limit's decision on a request.
//
// Thread-safe. Ownership: borrows the store. Sizes are in bytes.
#pragma once

#include <atomic>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "common/errors/error.h"
#include "common/formats/write_limit.h"
#include "server/features/limits/space_rule.h"
#include "server/features/limits/write_rate.h"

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

  LimitAccount(WriteLimit limit, const storage::Store& store, LimitRates rates = {});

  const WriteLimit& limit() const { return limit_; }
  const LimitRates& rates() const { return rates_; }

  // Whether the puts are far from the limit of bytes. It does not ask the store, so `sizes` may be too large.
  bool HasAmpleSpace(const PutSizes& sizes, FreeSpace free) const;
  // Both count and log a refusal. `cause` says why the write cannot wait. See JudgeSpace for `marks_deletions`.
  Refusal RefuseForRate(std::string_view cause, base::Nanos now);
  std::optional<Refusal> CheckSpace(const PutSizes& sizes, FreeSpace free,
                                    absl::FunctionRef<bool()> marks_deletions, base::Nanos now);

  // This member has proposed a request; the request has ended.
  void Begin(const PutSizes& sizes, bool is_renewal);
  void End(const PutSizes& sizes, bool is_renewal);
  // Changes of any member were applied: `bytes` of records, among them `puts`. The caller charges the rates.
  void Count(int64_t bytes, WriteCost puts);
  // The store has changed without Count.
  void MeasureAgain() { Measure({}); }

  // What keys and old revisions lack up to the limit.
  int64_t Promised();
  kvdpb::LimitUse Report(FreeSpace free, base::Nanos now);

 private:
  PrefixSpace Measure(FreeSpace free);
  PrefixSpace WithPutsUnderWay(PrefixSpace space) const;
  std::string Subject() const;
  std::string DescribeRate() const;
  Refusal Describe(const PrefixSpace& space, bool by_history) const;
  Refusal Refuse(Refusal refusal, base::Nanos now);

  const WriteLimit limit_;
  const std::string range_end_;
  const storage::Store& store_;
  const LimitRates rates_;
  // Of requests that this member has proposed and not applied.
  std::atomic<int64_t> bytes_under_way_{0};
  std::atomic<int64_t> growth_under_way_{0};
  // The live bytes are at most `live_base_ + written_`. With old revisions they are at most `total_base_ + written_`.
  std::atomic<int64_t> written_{0};
  std::atomic<int64_t> live_base_{0};
  std::atomic<int64_t> total_base_{0};

  base::Mutex mutex_;
  WriteCost puts_ ABSL_GUARDED_BY(mutex_);
  uint64_t refusals_ ABSL_GUARDED_BY(mutex_) = 0;
  std::string last_reason_ ABSL_GUARDED_BY(mutex_);
  base::Nanos refused_at_ ABSL_GUARDED_BY(mutex_) = base::Nanos::min();
  base::Nanos logged_at_ ABSL_GUARDED_BY(mutex_) = base::Nanos::min();
};

}  // namespace kvd::server
