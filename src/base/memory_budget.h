// The memory that clients' requests and their responses may take together (docs/decisions/0060-one-budget-for-calls.md).
//
// Each holder of such memory, usually a connection, has a MemoryCharge and tells it how many bytes it holds. One rule
// says whether a holder may have more (Fits): its share shrinks with the square of what is free. So a single holder
// gets most of the memory, any number of holders stay within it, and large work always leaves room for smaller work.
// A request that does not fit is refused. A response that does not fit is made later (MemoryWait).
//
// Requests and responses have limits of their own within the budget, and each can count on a quarter of it. So calls
// that wait cannot take the memory that their responses need.
//
// Every buffer that grows with requests is either charged or has a limit of its own:
//
//   calls and their requests, unsent responses     charged to their connection (net/connection_memory.h)
//   responses that are still being made            the same, from before the work begins (UnaryCall::Expect)
//   calls that a handler holds after their end     charged one by one (net::EndedCall)
//   events for watchers                            charged in a sum (server/member/memory_watch.h)
//   connections, watches, proposals, the Raft log, limits that follow from that of the process
//   published events, bodies on the peer port      (server/member/memory_shares.h)
//
// MemoryWatch measures the whole process, and lowers the budget when something else takes more than expected.
//
// Thread-safety: MemoryBudget is thread-safe. A MemoryCharge and a MemoryWait belong to one thread.
// Ownership: a budget outlives its charges and waits.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "base/mutex.h"

namespace kvd::base {

class MemoryCharge;
class MemoryWait;

struct MemoryBytes {
  size_t requests = 0;
  size_t responses = 0;
  size_t other = 0;  // counts only against the whole budget, such as events and huge responses

  size_t sum() const { return requests + responses + other; }
  friend bool operator==(const MemoryBytes&, const MemoryBytes&) = default;
};

class MemoryBudget {
 public:
  // A holder may have this much however short memory is. So its health checks and renewals go on.
  static constexpr size_t kOwnBytes = size_t{16} << 10;
  // A larger response might never fit. So it does not wait, and is refused unless HasRoomForLarge.
  static constexpr size_t kHugeBytes = size_t{4} << 20;

  // What was refused for want of memory.
  enum class Refusal { kRequest, kAnswer, kCall, kConnection, kCount };
  static const char* NameOf(Refusal refusal);

  // `process_limit`: --memory-limit, for the text of Refuse; 0: none. Nothing is refused before SetLimit.
  explicit MemoryBudget(uint64_t process_limit = 0) : process_limit_(process_limit) {}
  // A budget without a limit, for holders that have no other. Never destroyed.
  static MemoryBudget& Unlimited();
  MemoryBudget(const MemoryBudget&) = delete;
  MemoryBudget& operator=(const MemoryBudget&) = delete;

  // Sets how many bytes all charges together may have. `urgent`: the process is close to its own limit.
  void SetLimit(uint64_t bytes, bool urgent = false);
  uint64_t limit() const { return limit_.load(std::memory_order_relaxed); }
  uint64_t process_limit() const { return process_limit_; }
  // The sum of all charges. 0 when no holder is left. It can exceed the limit: charges are never refused.
  uint64_t used() const { return requests_ + responses_ + other_; }

  // So little is in use that `bytes` fit for anybody. Cheaper than the functions below.
  bool IsPlentiful(size_t bytes) const { return used() + bytes <= limit() / 8; }
  // Whether a holder may have `held` bytes of requests, and `more` that are not charged yet.
  bool FitsRequests(size_t held, size_t more = 0) const;
  // The same for responses. While others wait, a holder that has some already gets less.
  bool FitsResponses(size_t held, size_t more) const;
  // How many bytes the writer of a long response may have ready for its client.
  size_t WriterShare() const;
  // For a huge response, and other work that cannot wait. It leaves a quarter of the budget.
  bool HasRoomForLarge(uint64_t more = 0) const {
    return !IsUrgent() && used() + more < limit() - limit() / 4;
  }
  // Responses wait, or ordinary requests or responses are about to meet their share.
  bool IsShort() const;
  bool IsUrgent() const { return urgent_.load(std::memory_order_relaxed); }

  // The text for the client if there is no room for a response of `bytes`. Counts the refusal. `has_room`: the call has
  // been told that its response fits.
  std::optional<std::string> RefuseAnswer(size_t bytes, bool has_room);
  // Counts a refusal, and returns the text for the client: the limit, and what to do.
  std::string Refuse(Refusal what);
  uint64_t refusals(Refusal what) const { return refusals_[static_cast<size_t>(what)].load(); }
  uint64_t refusals() const;
  // The holders whose next response waits for memory.
  size_t waiting() const { return waiting_.load(); }

  // Charges what a call holds after its end, and takes that back. Any thread.
  void AddEnded(const MemoryBytes& bytes);
  void RemoveEnded(const MemoryBytes& bytes);

  // The holders of a MiB or more with their bytes, the largest first, at most `most` of them.
  std::vector<std::pair<std::string, uint64_t>> LargestHolders(size_t most) const;

 private:
  friend class MemoryCharge;
  friend class MemoryWait;

  uint64_t RequestShare(size_t more) const;
  uint64_t ResponseShare(size_t more) const;
  void Change(const MemoryBytes& before, const MemoryBytes& after);
  void ServeWaits();

  const uint64_t process_limit_;
  std::atomic<uint64_t> limit_{UINT64_MAX};
  std::atomic<bool> urgent_{false};
  std::atomic<uint64_t> requests_{0};
  std::atomic<uint64_t> responses_{0};
  std::atomic<uint64_t> other_{0};
  std::atomic<uint64_t> ended_{0};  // the part of requests_ that ended calls hold
  std::atomic<size_t> waiting_{0};  // the size of waits_
  std::array<std::atomic<uint64_t>, static_cast<size_t>(Refusal::kCount)> refusals_{};

  mutable Mutex mutex_;
  absl::flat_hash_set<const MemoryCharge*> large_ ABSL_GUARDED_BY(mutex_);  // for LargestHolders
  std::list<MemoryWait*> waits_ ABSL_GUARDED_BY(mutex_);                    // the oldest first
};

// A charge changes in steps, so that short calls do not write to anything that threads share. Less than a step is not
// charged; the limit of connections bounds that.
class MemoryCharge {
 public:
  static constexpr size_t kStepBytes = MemoryBudget::kOwnBytes;

  // `holder` names the holder in the log, for example a client's address.
  MemoryCharge(MemoryBudget& budget, std::string holder) : budget_(budget), holder_(std::move(holder)) {}
  ~MemoryCharge() { Set({}); }
  MemoryCharge(const MemoryCharge&) = delete;
  MemoryCharge& operator=(const MemoryCharge&) = delete;

  // What the holder has now.
  void Set(const MemoryBytes& held) {
    const MemoryBytes steps{InSteps(held.requests), InSteps(held.responses), InSteps(held.other)};
    if (steps != charged_) Move(steps);
  }
  size_t charged() const { return sum_.load(std::memory_order_relaxed); }
  MemoryBudget& budget() const { return budget_; }

 private:
  friend class MemoryBudget;
  static size_t InSteps(size_t bytes) { return bytes - bytes % kStepBytes; }
  void Move(const MemoryBytes& steps);

  MemoryBudget& budget_;
  const std::string holder_;
  MemoryBytes charged_;
  std::atomic<size_t> sum_{0};  // of charged_, for other threads
};

// A holder's place in the queue for the memory of a response. The oldest wait is granted first, as soon as it fits.
class MemoryWait {
 public:
  // `on_granted` is called on any thread, under the budget's lock. So it should only post a task.
  MemoryWait(MemoryBudget& budget, std::function<void()> on_granted)
      : budget_(budget), on_granted_(std::move(on_granted)) {}
  ~MemoryWait() { End(); }
  MemoryWait(const MemoryWait&) = delete;
  MemoryWait& operator=(const MemoryWait&) = delete;

  // REQUIRES: bytes() == 0, and 0 < `bytes` <= MemoryBudget::kHugeBytes
  void Begin(size_t bytes);
  // Leaves the queue, or gives the granted bytes back. Charge the response before.
  void End();
  size_t bytes() const { return bytes_; }  // 0: it has not begun
  // The bytes are charged from now until End.
  bool granted() const { return granted_.load(); }

 private:
  friend class MemoryBudget;

  MemoryBudget& budget_;
  const std::function<void()> on_granted_;
  size_t bytes_ = 0;
  std::atomic<bool> granted_{false};
  std::list<MemoryWait*>::iterator place_;  // until it is granted
};

}  // namespace kvd::base
