// The memory that clients' requests and their answers may take together.
//
// Each holder of such memory has a MemoryCharge and tells it how many bytes it holds. A charge changes in
// steps of 64 KiB, so that short requests do not write to anything that threads share. Less than a step is not
// charged; the limit leaves room for that (server/member/memory_watch.h).
//
// A quarter of the limit is a reserve for small work. As the sum of the charges grows, less is allowed:
//
//   HasRoomForMore() is false    a holder of much (kMuchBytes) in requests receives no more of them
//   HasRoomForLarge() is false   only the reserve is left: large work (kSmallBytes) is refused
//   HasRoom() is false           the reserve is used up: a holder that is charged gets no new calls
//
// Every buffer that grows with requests is either charged or has a limit of its own:
//
//   bodies of requests, unread answers, calls that wait    charged to their connection (net/connection_memory.h)
//   answers of the JSON gateway before their translation   the same (JsonBody::ChargeHeld)
//   what a transaction reads while it is applied           the same (RefuseToApply in server/api/kv_service.cc)
//   events for watchers                                    charged in a sum (server/member/memory_watch.h)
//   lists and backups                                      1 MiB of each is in memory, charged as unread answers;
//                                                          of a list less while memory is short
//   watches, proposals, the Raft log, published events     limits that follow from that of the process
//                                                          (server/member/memory_shares.h)
//   requests on the peer port from unknown senders         the same
//
// MemoryWatch measures the whole process, and lowers the budget when something else takes more than expected.
//
// Thread-safety: MemoryBudget is thread-safe. A MemoryCharge belongs to one thread.
// Ownership: a budget outlives its charges.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "base/mutex.h"

namespace kvd::base {

class MemoryCharge;

class MemoryBudget {
 public:
  // A request or an answer of more bytes is large.
  static constexpr size_t kSmallBytes = size_t{64} << 10;
  // A charge of at least this size belongs to a holder of much.
  static constexpr size_t kMuchBytes = size_t{1} << 20;

  // What was refused for want of memory.
  enum class Refusal { kRequest, kAnswer, kCall, kConnection, kCount };
  static const char* NameOf(Refusal refusal);

  // `process_limit`: --memory-limit, for the text of Refuse; 0: none. Nothing is refused before SetLimit.
  explicit MemoryBudget(uint64_t process_limit = 0) : process_limit_(process_limit) {}
  // A budget without a limit, for holders that have no other. Never destroyed.
  static MemoryBudget& Unlimited();
  MemoryBudget(const MemoryBudget&) = delete;
  MemoryBudget& operator=(const MemoryBudget&) = delete;

  // Sets how many bytes all charges together may have. Without `large`, no large work is admitted whatever the
  // charges are.
  void SetLimit(uint64_t bytes, bool large = true);
  uint64_t limit() const { return limit_.load(std::memory_order_relaxed); }
  uint64_t process_limit() const { return process_limit_; }
  // The sum of all charges. 0 when no holder is left. It can exceed the limit: charges are never refused.
  uint64_t used() const { return static_cast<uint64_t>(used_.load(std::memory_order_relaxed)); }

  bool HasRoom() const { return used() < limit(); }
  // `more`: what the work will take, if that is known.
  bool HasRoomForLarge(uint64_t more = 0) const {
    return used() + more < large_limit_.load(std::memory_order_relaxed);
  }
  // The process is close to its limit. Memory that waits for a slow client must be freed at once.
  bool IsUrgent() const { return large_limit_.load(std::memory_order_relaxed) == 0; }
  // Large work is refused now, or soon.
  bool IsShort() const { return !HasRoomForLarge(kMuchBytes); }
  bool HasRoomForMore() const {
    const uint64_t large = large_limit_.load(std::memory_order_relaxed);
    return used() < large - large / 4;
  }

  // The text for the client if there is no room for an answer of `bytes`. Counts the refusal.
  std::optional<std::string> RefuseAnswer(size_t bytes) {
    if (HasRoomForLarge(bytes)) return std::nullopt;
    return Refuse(Refusal::kAnswer);
  }
  // Counts a refusal, and returns the text for the client: the limit, and what to do.
  std::string Refuse(Refusal what);
  uint64_t refusals(Refusal what) const { return refusals_[static_cast<size_t>(what)].load(); }
  uint64_t refusals() const;

  // The holders of much with their bytes, the largest first, at most `most` of them.
  std::vector<std::pair<std::string, uint64_t>> LargestHolders(size_t most) const;

 private:
  friend class MemoryCharge;

  const uint64_t process_limit_;
  std::atomic<int64_t> used_{0};
  std::atomic<uint64_t> limit_{UINT64_MAX};
  std::atomic<uint64_t> large_limit_{UINT64_MAX};
  std::array<std::atomic<uint64_t>, static_cast<size_t>(Refusal::kCount)> refusals_{};

  mutable Mutex mutex_;
  absl::flat_hash_set<const MemoryCharge*> large_ ABSL_GUARDED_BY(mutex_);  // charges of at least kMuchBytes
};

class MemoryCharge {
 public:
  static constexpr size_t kStepBytes = size_t{64} << 10;
  // A charge falls only when it is this much too high. So it does not change with every request of a holder
  // that is near a step.
  static constexpr size_t kSlackBytes = size_t{48} << 10;

  // `holder` names the holder in the log, for example a client's address.
  MemoryCharge(MemoryBudget& budget, std::string holder) : budget_(budget), holder_(std::move(holder)) {}
  ~MemoryCharge() { Release(); }
  MemoryCharge(const MemoryCharge&) = delete;
  MemoryCharge& operator=(const MemoryCharge&) = delete;

  // The holder has `held` bytes now. Returns true if the charge has changed.
  bool Set(size_t held) {
    if (held - charged() + kSlackBytes < kStepBytes + kSlackBytes) return false;
    Move(held);
    return true;
  }
  // The holder has nothing any more.
  void Release() {
    if (charged() != 0) Move(0);
  }
  size_t charged() const { return charged_.load(std::memory_order_relaxed); }
  bool is_much() const { return charged() >= MemoryBudget::kMuchBytes; }
  MemoryBudget& budget() const { return budget_; }

 private:
  friend class MemoryBudget;
  void Move(size_t held);

  MemoryBudget& budget_;
  const std::string holder_;
  std::atomic<size_t> charged_{0};  // written by the holder's thread only
};

}  // namespace kvd::base
