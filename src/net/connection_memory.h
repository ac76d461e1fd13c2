// Charges the memory of one client connection to the budget of all calls (base/memory_budget.h), and asks the budget
// whether the connection may have more. It keeps the connection's place in the queue of responses that wait.
//
// While memory is short, it closes a connection whose client does not read its responses, or one of its streams, because
// nothing else frees them.
//
// Thread: the connection's I/O thread. An EndedCall may be destroyed on any thread.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>

#include "base/clock.h"
#include "base/memory_budget.h"
#include "net/timer_wheel.h"

namespace kvd::net {

class Connection;
struct ConnectionLoad;

// Each kind has a share of its own. So a client's burst keeps no renewal out, and its watches keep no put out.
enum class CallKind : uint8_t { kShort, kLasting };

// The charge for a call that has ended, or has lost its client, while its handler still holds it. That is usual while
// the cluster has no quorum. The object that the handler holds owns it.
class EndedCall {
 public:
  // `tally` counts the bytes of requests for the call's connection.
  EndedCall(base::MemoryBudget& budget, std::shared_ptr<std::atomic<size_t>> tally, base::MemoryBytes bytes);
  ~EndedCall();
  EndedCall(const EndedCall&) = delete;
  EndedCall& operator=(const EndedCall&) = delete;

 private:
  base::MemoryBudget& budget_;
  const std::shared_ptr<std::atomic<size_t>> tally_;
  const base::MemoryBytes bytes_;
};

class ConnectionMemory final : private WheelTimer {
 public:
  // A client that has less than this to read is not behind. The lengths of lists wait for their first slice.
  static constexpr size_t kLittleBytes = 4096;

  // `budget` null: no limit.
  ConnectionMemory(Connection& connection, base::MemoryBudget* budget);

  // What the connection holds now.
  void Set(const ConnectionLoad& load);
  // The connection is closed.
  void Release();

  base::MemoryBudget& budget() const { return charge_.budget(); }
  bool IsShort() const { return !budget().IsPlentiful(0) && budget().IsShort(); }

  // Whether the open calls of this kind may have `held` bytes, which the connection's load includes, and `more`.
  bool MayHold(CallKind kind, size_t held, size_t more = 0) {
    held += (*ended_)[static_cast<size_t>(kind)].load(std::memory_order_relaxed);
    return budget().IsPlentiful(held + more) || Charged().FitsRequests(held, more);
  }
  // `response_bytes`: what the call's handler has announced.
  std::unique_ptr<EndedCall> ChargeEnded(CallKind kind, size_t request_bytes, size_t response_bytes);

  // Whether a response of `bytes` may be made now, beside `held` bytes of responses that it must not overtake.
  bool MayRespond(size_t held, size_t bytes) {
    if (bytes > base::MemoryBudget::kHugeBytes) return true;  // its handler refuses it if there is no room
    return budget().IsPlentiful(held + bytes) || Charged().FitsResponses(held, bytes);
  }
  // The same for a response that has waited, and may use what Await has brought. Settle must follow when it is made.
  bool MayContinue(size_t held, size_t bytes);
  void Settle();
  // The next response needs `bytes`, and its client has nothing like it to read; 0: there is no such response.
  // Session::BeginTurn follows when the bytes are there.
  void Await(size_t bytes);

 private:
  void OnTimer() override;
  // The budget, with everything that the connection holds.
  base::MemoryBudget& Charged();
  bool IsWatched(const ConnectionLoad& load) const;
  void BeginInterval(const ConnectionLoad& load);
  bool HasStalledStream(base::Nanos now, bool is_needed);

  Connection& connection_;
  base::MemoryCharge charge_;
  base::MemoryWait wait_;
  bool spent_ = false;  // a response has used what wait_ was granted
  // The bytes of the requests of ended calls, by CallKind.
  const std::shared_ptr<std::array<std::atomic<size_t>, 2>> ended_;
  // The present interval: when it began, how much the client had taken by then, and how much more it has to
  // take within FrontDoorOptions::stall_limit.
  base::Nanos begun_{0};
  uint64_t taken_ = 0;
  uint64_t due_ = 0;
  uint64_t refused_ = 0;  // the answers that the budget had refused when the interval began
  // The last look at the connection's streams, if others have needed memory ever since.
  std::optional<base::Nanos> looked_at_;
};

// A response of `bytes` as the budget counts it.
inline base::MemoryBytes AsResponse(size_t bytes) {
  if (bytes > base::MemoryBudget::kHugeBytes) return {.other = bytes};
  return {.responses = bytes};
}

}  // namespace kvd::net
