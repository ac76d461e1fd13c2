// The requests that this member has proposed and not answered yet, by ID. It measures how long they take.
//
// Thread-safety: thread-safe. Callbacks run on the thread that completes or expires them, outside the lock.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <deque>
#include <span>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/container/inlined_vector.h"
#include "absl/types/span.h"
#include "base/clock.h"
#include "base/durations.h"
#include "base/mutex.h"
#include "server/requests/apply_outcome.h"
#include "server/requests/request_durations.h"

namespace kvd::server {

class ProposalTable {
 public:
  // `timeout` holds for every request, so the deadlines are in the order of Add.
  explicit ProposalTable(base::Nanos timeout) : timeout_(timeout) {}

  // The result of one request of a batch.
  struct Result {
    uint64_t id = 0;
    ApplyOutcome outcome;
    base::Nanos committed{0};  // when its entry was committed
  };
  // Where the time of requests goes that have been applied. See also Applier::stats.
  struct Stages {
    base::Durations queue;   // until the request is given to the leader
    base::Durations commit;  // until a majority of the members has it on disk
    base::Durations apply;   // until it has taken effect here
  };

  // `field`: the kind of request, for durations().
  void Add(uint64_t id, base::Nanos now, ApplyCallback callback,
           RequestField field = RequestField::kNoRequest, size_t bytes = 0) {
    base::MutexLock lock(mutex_);
    bytes_ += bytes;
    waiters_.emplace(id,
                     Waiter{.callback = std::move(callback), .field = field, .bytes = bytes, .added = now});
    deadlines_.emplace_back(now + timeout_, id);
  }

  // These requests have been given to the leader of `term`.
  void SetTerm(absl::Span<const uint64_t> ids, uint64_t term, base::Nanos now = base::Nanos(0)) {
    base::MutexLock lock(mutex_);
    for (uint64_t id : ids) {
      auto it = waiters_.find(id);
      if (it == waiters_.end()) continue;
      it->second.term = term;
      it->second.given = now;
    }
  }

  // The request has taken effect. It is answered when its work in the background is done, and does not expire
  // meanwhile.
  void SetApplied(uint64_t id) {
    base::MutexLock lock(mutex_);
    if (auto it = waiters_.find(id); it != waiters_.end()) it->second.applied = true;
  }

  // Whether the request still waits for an answer.
  bool Contains(uint64_t id) const {
    base::MutexLock lock(mutex_);
    return waiters_.contains(id);
  }

  // Answers the request. Does nothing if it was not proposed here, or has expired.
  void Complete(uint64_t id, ApplyOutcome&& outcome) {
    if (ApplyCallback callback = Take(id)) callback(std::move(outcome));
  }

  // The same for a whole batch, with one lock. The requests have taken effect at `now`.
  void CompleteAll(std::span<Result> results, base::Nanos now) {
    absl::InlinedVector<std::pair<ApplyCallback, ApplyOutcome*>, 4> ready;
    ready.reserve(results.size());
    {
      base::MutexLock lock(mutex_);
      for (Result& result : results) {
        auto it = waiters_.find(result.id);
        if (it == waiters_.end()) continue;
        Measure(it->second, result, now);
        ready.emplace_back(std::move(it->second.callback), &result.outcome);
        Erase(it);
      }
      if (waiters_.empty()) deadlines_.clear();  // otherwise they take memory until they expire
    }
    for (auto& [callback, outcome] : ready) callback(std::move(*outcome));
  }

  // Answers requests whose time is up with `error`.
  void Expire(base::Nanos now, Error error) {
    std::vector<ApplyCallback> late;
    {
      base::MutexLock lock(mutex_);
      while (!deadlines_.empty() && deadlines_.front().first <= now) {
        const uint64_t id = deadlines_.front().second;
        deadlines_.pop_front();
        auto it = waiters_.find(id);
        if (it == waiters_.end()) continue;
        if (it->second.applied) {
          deadlines_.emplace_back(now + timeout_, id);
          continue;
        }
        durations_.Observe(it->second.field, false, now - it->second.added);
        late.push_back(std::move(it->second.callback));
        Erase(it);
      }
      failed_.Add(late.size());
    }
    Fail(late, error);
  }

  // Answers requests that were given to a leader of an earlier term and have not taken effect with `error`.
  // Returns how many there were.
  size_t FailBefore(uint64_t term, Error error) {
    std::vector<uint64_t> ids;
    std::vector<ApplyCallback> lost;
    {
      base::MutexLock lock(mutex_);
      for (const auto& [id, waiter] : waiters_) {
        if (waiter.term != 0 && waiter.term < term && !waiter.applied) ids.push_back(id);
      }
      // The map has no fixed order, and a simulation must repeat itself.
      std::sort(ids.begin(), ids.end());
      for (uint64_t id : ids) {
        auto it = waiters_.find(id);
        lost.push_back(std::move(it->second.callback));
        Erase(it);
      }
      failed_.Add(lost.size());
    }
    Fail(lost, error);
    return lost.size();
  }

  void FailAll(Error error) {
    std::vector<ApplyCallback> all;
    {
      base::MutexLock lock(mutex_);
      // In the order of the proposals, so that a simulation repeats itself.
      for (const auto& [deadline, id] : deadlines_) {
        if (auto it = waiters_.find(id); it != waiters_.end()) all.push_back(std::move(it->second.callback));
      }
      waiters_.clear();
      bytes_ = 0;
      deadlines_.clear();
    }
    Fail(all, error);
  }

  // How long the oldest request has waited that has not taken effect; 0 if there is none.
  base::Nanos LongestWait(base::Nanos now) const {
    base::MutexLock lock(mutex_);
    while (!deadlines_.empty() && !waiters_.contains(deadlines_.front().second)) deadlines_.pop_front();
    if (deadlines_.empty()) return base::Nanos(0);
    const Waiter& oldest = waiters_.at(deadlines_.front().second);
    return oldest.applied ? base::Nanos(0) : now - oldest.added;
  }

  // Of the requests that wait.
  size_t bytes() const { return bytes_; }
  size_t size() const {
    base::MutexLock lock(mutex_);
    return waiters_.size();
  }

  // For the metrics. The number of requests that had no effect in time.
  uint64_t failed() const { return failed_.value(); }
  const Stages& stages() const { return stages_; }
  // How long requests have taken from Add on.
  const RequestDurations& durations() const { return durations_; }

 private:
  struct Waiter {
    ApplyCallback callback;
    uint64_t term = 0;     // of the leader that got the request; 0: it waits for a leader
    bool applied = false;  // see SetApplied
    RequestField field = RequestField::kNoRequest;
    size_t bytes = 0;
    base::Nanos added{0};
    base::Nanos given{0};  // to the leader; 0: not yet
  };

  void Measure(const Waiter& waiter, const Result& result, base::Nanos now)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    if (waiter.field == RequestField::kNoRequest) return;
    durations_.Observe(waiter.field, result.outcome.error == Error::kOk, now - waiter.added);
    if (waiter.given == base::Nanos(0) || result.committed == base::Nanos(0)) return;
    stages_.queue.Observe(waiter.given - waiter.added);
    stages_.commit.Observe(result.committed - waiter.given);
    stages_.apply.Observe(now - result.committed);
  }

  void Erase(absl::flat_hash_map<uint64_t, Waiter>::iterator it) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    bytes_ -= it->second.bytes;
    waiters_.erase(it);
  }
  ApplyCallback Take(uint64_t id) {
    base::MutexLock lock(mutex_);
    auto it = waiters_.find(id);
    if (it == waiters_.end()) return nullptr;
    ApplyCallback callback = std::move(it->second.callback);
    Erase(it);
    return callback;
  }
  static void Fail(std::vector<ApplyCallback>& callbacks, Error error) {
    for (ApplyCallback& callback : callbacks) {
      ApplyOutcome outcome;
      outcome.error = error;
      callback(std::move(outcome));
    }
  }

  const base::Nanos timeout_;
  mutable base::Mutex mutex_;
  absl::flat_hash_map<uint64_t, Waiter> waiters_ ABSL_GUARDED_BY(mutex_);
  mutable std::deque<std::pair<base::Nanos, uint64_t>> deadlines_ ABSL_GUARDED_BY(mutex_);
  // Changed with the lock, and read without it.
  std::atomic<size_t> bytes_{0};
  base::OwnedCounter failed_;
  Stages stages_;
  RequestDurations durations_;
};

}  // namespace kvd::server
