// Calculates hashes of the store for clients and for other members. Each one reads the whole store. So they
// are calculated one at a time, on an executor of their own, and calls that wait for the same hash share it.
// The hash of a call that has ended meanwhile is not calculated.
//
// Thread-safety: thread-safe. Ownership: borrows the store and the executor, which must have stopped before
// the queue is destroyed.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "base/executor.h"
#include "base/metrics.h"
#include "base/mutex.h"
#include "storage/requests.h"

namespace kvd::storage {
class Store;
}

namespace kvd::server {

class HashQueue {
 public:
  // The number of different hashes that may wait.
  static constexpr size_t kMostWaiting = 16;

  struct Caller {
    // Whether the caller still waits for the hash. Null: always.
    absl::AnyInvocable<bool()> is_open;
    // Runs on the executor. Not called if is_open returns false.
    absl::AnyInvocable<void(const storage::HashResult&)> done;
  };

  HashQueue(const storage::Store& store, base::Executor& executor) : store_(store), executor_(executor) {}

  // The hash of the keys at a revision; 0: the one that is current when the calculation begins. False if too
  // many different hashes wait; `caller` is then not called.
  bool HashKv(int64_t revision, Caller caller) { return Add(revision, std::move(caller)); }
  // The hash of all buckets. Of the result only `hash` and `current_revision` are set.
  bool HashAll(Caller caller) { return Add(std::nullopt, std::move(caller)); }

  // For the metrics: how long the calculations took, of all buckets and of the keys.
  const base::Histogram& all_seconds() const { return all_seconds_; }
  const base::Histogram& keys_seconds() const { return keys_seconds_; }

 private:
  struct Job {
    std::optional<int64_t> revision;  // nothing: all buckets
    std::vector<Caller> callers;
  };

  bool Add(std::optional<int64_t> revision, Caller caller);
  void RunNext();
  storage::HashResult HashEveryBucket() const;

  const storage::Store& store_;
  base::Executor& executor_;
  base::Histogram all_seconds_{base::ExponentialBounds(0.01, 2, 15)};
  base::Histogram keys_seconds_{base::ExponentialBounds(0.01, 2, 15)};
  base::Mutex mutex_;
  std::deque<Job> waiting_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::server
