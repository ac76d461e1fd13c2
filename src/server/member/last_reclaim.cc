#include "server/member/last_reclaim.h"

#include <chrono>
#include <cstdint>
#include <memory>

#include "base/notification.h"

namespace kvd::server {

void ReclaimBeforeClose(storage::Store& store, base::Executor& bulk) {
  constexpr std::chrono::seconds kLimit{5};
  constexpr std::chrono::milliseconds kSweepPoll{5};
  constexpr uint64_t kLeastDeadBytes = uint64_t{8} << 20;
  constexpr uint64_t kDeadFactor = 4;  // the files have each record up to twice
  const auto is_mostly_dead = [&store](uint64_t needed_bytes) {
    const storage::EngineSizes sizes = store.engine_sizes();
    return sizes.disk_bytes + sizes.memory_bytes > kLeastDeadBytes + kDeadFactor * needed_bytes;
  };
  if (store.compact_revision() <= 0 ||
      !is_mostly_dead(static_cast<uint64_t>(store.LiveBytes(base::KeyInterval::All()))))
    return;
  const base::Nanos end = bulk.clock().Monotonic() + kLimit;
  const auto done = std::make_shared<base::Notification>();
  while (store.is_sweeping()) {
    if (bulk.clock().Monotonic() >= end) return;
    done->WaitForNotificationWithTimeout(kSweepPoll);
  }
  if (!is_mostly_dead(store.size_bytes())) return;
  store.HintCompaction(bulk, [done](const absl::Status&) { done->Notify(); });
  done->WaitForNotificationWithTimeout(end - bulk.clock().Monotonic());
}

}  // namespace kvd::server
