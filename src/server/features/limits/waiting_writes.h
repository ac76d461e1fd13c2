// The writes that wait at this member for their turn under a rate (decision 62). None of them has been proposed.
//
// Writes that fall under the same rates form a queue, and leave it in the order of arrival. Only the first write of a queue
// has a fixed turn: the time at which all its rates have paid their present debts. It keeps that turn whatever is written
// meanwhile. So queues that share a rate take turns, also on different members, and no queue waits for another one's rates.
//
// Thread-safe. Ownership: borrows the executor, which must have stopped before this object is destroyed.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "base/executor.h"
#include "base/mutex.h"
#include "server/features/limits/write_rate.h"
#include "server/requests/requester.h"

namespace kvd::server {

// What one write needs from the rates that it falls under.
struct RateClaim {
  struct Part {
    std::shared_ptr<WriteRate> rate;
    WriteCost cost;
  };
  std::vector<Part> parts;  // not empty; they ascend by the ID of the rate
};

class WaitingWrites {
 public:
  enum class End {
    kTurn,      // the write must be proposed, or refused, before the callback returns
    kTooLate,   // its turn would come after its deadline
    kNoMemory,  // it was the last of the largest queue
    kLeft,      // its client has gone
  };
  // Runs once, without a lock. It runs on the executor, or within any call of Add or StopWaiting.
  // `slowest` is the rate that a refusal should name.
  using Callback = absl::AnyInvocable<void(End end, const WriteRate& slowest)>;

  // `most_memory` gives the bytes that all waiting writes may hold together.
  WaitingWrites(base::Executor& executor, std::function<size_t()> most_memory)
      : executor_(executor), most_memory_(std::move(most_memory)) {}

  // False if the write has its turn now.
  bool MustWait(const RateClaim& claim);
  // `memory`: the bytes that the write holds. `deadline`: on the executor's monotonic clock, or base::Nanos::max().
  void Add(RateClaim claim, size_t memory, base::Nanos deadline, Requester requester, Callback callback);
  // This rate has changed, so the turns under it are set anew.
  void Reconsider(const WriteRate& rate);
  // Gives every write its turn at once, now and from now on. For a member that stops.
  void StopWaiting();

 private:
  struct Write {
    RateClaim claim;
    size_t memory;
    base::Nanos latest;  // for its turn
    Requester requester;
    Callback callback;
  };
  struct Queue {
    std::list<Write> writes;
    // By the place in a claim: the rates, and the costs of the writes that have no turn yet.
    std::vector<RateClaim::Part> unpromised;
    size_t memory = 0;
    uint64_t turn = 0;          // names the timer of the first write; 0: that write has no turn yet
    bool is_proposing = false;  // the callback of the write before the first one is running
  };
  using Key = std::vector<uint64_t>;  // the IDs of the rates
  using Queues = std::map<Key, Queue>;
  struct Ended {
    Callback callback;
    End end;
    std::shared_ptr<WriteRate> slowest;
  };
  struct Estimate {
    base::Nanos wait;
    std::shared_ptr<WriteRate> slowest;
  };

  base::Nanos Now() const { return executor_.clock().Monotonic(); }
  static Key KeyOf(const RateClaim& claim);
  // `is_ahead`: the costs of the parts are those of earlier writes.
  Estimate WaitOf(const std::vector<RateClaim::Part>& parts, bool is_ahead) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Moves the cost of the first write from the queue to the promises of its rates, or back.
  static void PromiseFirst(Queue& queue, bool promises);
  static void CancelTurn(Queue& queue);
  Write Take(Queue& queue, std::list<Write>::iterator write) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Remove(Queue& queue, std::list<Write>::iterator write, End end, std::vector<Ended>& ended)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Follows each change of a queue: gives its first write a turn, or erases it if it is empty.
  void Settle(Queues::iterator place, std::vector<Ended>& ended) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Of the queues under the rate with this ID.
  void ResetTurns(uint64_t rate);
  void OnTurn(const Key& key, uint64_t turn);
  void Sweep();
  static void Tell(std::vector<Ended> ended);

  base::Executor& executor_;
  const std::function<size_t()> most_memory_;
  base::Mutex mutex_;
  Queues queues_ ABSL_GUARDED_BY(mutex_);
  size_t memory_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t turns_ ABSL_GUARDED_BY(mutex_) = 0;
  bool has_sweep_ ABSL_GUARDED_BY(mutex_) = false;  // a timer for Sweep is set
  bool stops_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace kvd::server
