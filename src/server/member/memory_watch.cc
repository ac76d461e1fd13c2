#include "server/member/memory_watch.h"

#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <string>
#include <utility>

#include "base/log.h"
#include "base/strings.h"

// Of jemalloc, which kvd is linked with. Programs with another allocator do not have it.
extern "C" __attribute__((weak)) int mallctl(const char* name, void* old, size_t* old_size, void* value,
                                             size_t value_size);

namespace kvd::server {
namespace {

// The longer intervals are for a process that is far from its limit and whose requests take much the same
// memory. Each tick wakes a thread, which can delay a request.
constexpr base::Nanos kInterval = std::chrono::milliseconds(100);
constexpr base::Nanos kQuietInterval = std::chrono::milliseconds(500);
// To count what is allocated, the allocator locks its arenas one after the other, which delays requests. So
// it counts less often while the resident memory changes little.
constexpr base::Nanos kCountInterval = std::chrono::seconds(1);
constexpr base::Nanos kQuietCountInterval = std::chrono::seconds(10);
// Requests count as served again when none has been refused for this long.
constexpr base::Nanos kShortageOver = std::chrono::seconds(30);
// How often the present holders are logged while requests are refused.
constexpr base::Nanos kLogInterval = std::chrono::minutes(1);
constexpr size_t kNamedHolders = 5;
// Other parts of the process take more than their share for a moment, for example the database while it
// compacts. After this many intervals in a row it is logged.
constexpr int kTicksUntilWarning = 100;

uint64_t Difference(uint64_t a, uint64_t b) {
  return std::max(a, b) - std::min(a, b);
}

uint64_t ResidentBytes() {
  std::ifstream file("/proc/self/statm");
  uint64_t all = 0;
  uint64_t resident = 0;
  file >> all >> resident;
  return resident * static_cast<uint64_t>(::sysconf(_SC_PAGESIZE));
}

// The pages in which the program has allocated something, and what the allocator itself needs. Less than the
// resident memory, which also has free pages that the allocator keeps for a moment.
uint64_t AllocatedBytes(uint64_t resident) {
  if (mallctl == nullptr) return resident;
  uint64_t epoch = 1;  // to write it updates the numbers
  size_t active = 0;
  size_t metadata = 0;
  size_t size = sizeof active;
  if (mallctl("epoch", nullptr, nullptr, &epoch, sizeof epoch) != 0) return resident;
  if (mallctl("stats.active", &active, &size, nullptr, 0) != 0) return resident;
  if (mallctl("stats.metadata", &metadata, &size, nullptr, 0) != 0) return resident;
  return active + metadata;
}

// The allocator keeps freed memory for some seconds, in case that it is needed again.
void GiveFreeMemoryBack() {
  if (mallctl != nullptr) mallctl("arena.4096.purge", nullptr, nullptr, nullptr, 0);  // 4096: all arenas
}

}  // namespace

MemoryWatch::MemoryWatch(base::MemoryBudget& budget, const MemoryShares& shares, Events events,
                         base::Executor& background)
    : budget_(budget),
      shares_(shares),
      events_(std::move(events)),
      background_(background),
      events_charge_(budget, "events for watchers") {}

void MemoryWatch::Start() {
  background_.Post(GiveFreeMemoryBack);  // opening the store has freed its buffers
  if (shares_.limit == 0) return;
  budget_.SetLimit(shares_.ForRequests(0));
  background_.Post([this] { Tick(); });
}

void MemoryWatch::Tick() {
  const uint64_t events = events_.waiting_bytes();
  events_charge_.Set({.other = events});
  const uint64_t resident = shares_.owns_process ? ResidentBytes() : budget_.used();
  const base::Nanos now = background_.clock().Monotonic();
  const uint64_t much = shares_.limit / 128;
  const bool is_quiet = resident < shares_.limit / 4 && Difference(budget_.used(), last_count_.used) <= much;
  if (allocated_ == 0 || now >= last_count_.time + (is_quiet ? kQuietCountInterval : kCountInterval) ||
      Difference(resident, last_count_.resident) > much) {
    last_count_ = {now, resident, budget_.used()};
    allocated_ = shares_.owns_process ? AllocatedBytes(resident) : resident;
    others_ = allocated_ - std::min(allocated_, last_count_.used);
  }
  budget_.SetLimit(shares_.ForRequests(others_), /*urgent=*/resident >= shares_.limit - shares_.limit / 8);
  events_.hold_history(events > shares_.limit / 16 &&
                       (budget_.IsUrgent() || budget_.used() > budget_.limit() / 2));
  if (resident > shares_.limit - shares_.limit / 4 && resident > allocated_ + shares_.limit / 16) {
    GiveFreeMemoryBack();
  }
  WatchOthers(others_);
  LogRefusals();
  background_.PostAfter(is_quiet ? kQuietInterval : kInterval, [this] { Tick(); });
}

void MemoryWatch::WatchOthers(uint64_t bytes) {
  if (shares_.HasRoomForRequests(bytes)) {
    ticks_without_room_ = 0;
  } else if (++ticks_without_room_ == kTicksUntilWarning) {
    KVD_LOG(kWarn,
            "the memory limit is too low for the stored keys: raise --memory-limit, or delete keys and run "
            "`kvctl compaction REVISION`",
            {"memory-limit", shares_.limit}, {"taken-without-requests-bytes", bytes});
  }
}

void MemoryWatch::LogRefusals() {
  const base::Nanos now = background_.clock().Monotonic();
  const uint64_t refusals = budget_.refusals();
  if (refusals != refusals_) {
    last_refusal_ = now;
    if (!std::exchange(refusing_, true)) refusals_before_ = refusals_;
    if (logged_at_ == base::Nanos(0) || now - logged_at_ >= kLogInterval) {
      logged_at_ = now;
      std::string holders;
      for (const auto& [holder, bytes] : budget_.LargestHolders(kNamedHolders)) {
        base::StrAppend(&holders, holders.empty() ? "" : ", ", holder, ": ", bytes >> 20, " MiB");
      }
      KVD_LOG(kWarn, "memory for requests is short; large ones are refused", {"memory-limit", shares_.limit},
              {"for-requests-bytes", budget_.limit()}, {"used-bytes", budget_.used()},
              {"largest-holders", holders});
    }
    refusals_ = refusals;
  } else if (refusing_ && now - last_refusal_ >= kShortageOver) {
    refusing_ = false;
    logged_at_ = base::Nanos(0);
    KVD_LOG(kWarn, "there is enough memory for requests again", {"refused", refusals_ - refusals_before_});
  }
}

}  // namespace kvd::server
