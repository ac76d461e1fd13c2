// The requests that this member has proposed and not answered yet, by ID. It measures how long they take. It also
// keeps the entries of clients, so that an entry that is lost with a leader can be repeated
// (docs/decisions/0055-a-proposal-is-good-for-one-term.md).
//
// Thread-safety: thread-safe. Callbacks run on the thread that completes or expires them, outside the lock.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <deque>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/container/inlined_vector.h"
#include "absl/types/span.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/durations.h"
#include "base/log_position.h"
#include "base/mutex.h"
#include "server/requests/apply_outcome.h"
#include "server/requests/request_durations.h"
#include "server/requests/requester.h"

namespace kvd::server {

// A request on its way to the consensus core.
struct Proposal {
  uint64_t id = 0;
  base::SharedBytes data = {};  // an encoded log entry with that ID
  // A client's request is valid under any leader, so it is repeated. The member's own may rest on what it knew then.
  bool of_client = false;
  std::optional<base::Term> only_in = {};  // it is dropped unless this member leads in that term
  base::Nanos deadline{0};                 // monotonic
};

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
           RequestField field = RequestField::kNoRequest, size_t bytes = 0, Requester requester = {}) {
    base::MutexLock lock(mutex_);
    bytes_ += bytes;
    waiters_.emplace(id, Waiter{.callback = std::move(callback),
                                .requester = requester,
                                .field = field,
                                .bytes = bytes,
                                .added = now});
    deadlines_.emplace_back(now + timeout_, id);
  }

  // The core has taken these proposals, and bound them to a term (raft::RaftCore::BindsProposals) unless that is 0.
  // Moves from their data. REQUIRES: the core has not sent or appended them yet.
  void SetGiven(absl::Span<Proposal> proposals, base::Term bound_to, base::Nanos now) {
    base::MutexLock lock(mutex_);
    size_t kept = 0;
    for (Proposal& proposal : proposals) {
      auto it = waiters_.find(proposal.id);
      if (it == waiters_.end()) continue;
      it->second.bound_to = bound_to;
      it->second.given = now;
      if (bound_to == 0 || !proposal.of_client) continue;
      it->second.kept = std::move(proposal.data);
      ++kept;
    }
    kept_ += kept;
  }

  // Whether a request may have to be repeated.
  bool KeepsAny() const {
    base::MutexLock lock(mutex_);
    return kept_ > 0;
  }

  // No request that the core has taken so far will be repeated. To be called before a snapshot replaces entries,
  // because any of them may be among those.
  void ForgetKept() {
    base::MutexLock lock(mutex_);
    for (auto& [id, waiter] : waiters_) waiter.kept = {};
    kept_ = 0;
  }

  struct Lost {
    std::vector<Proposal> to_repeat;  // in their order; they wait for a leader again
    size_t failed = 0;
  };
  // Ends the wait of the requests that are bound to a term before `term`. A request without a kept entry gets `error`.
  // REQUIRES: an entry of `term` is applied, and the requests in the entries before it are answered or SetApplied.
  Lost TakeLost(base::Term term, Error error) {
    Lost lost;
    std::vector<uint64_t> ids;
    std::vector<ApplyCallback> failed;
    {
      base::MutexLock lock(mutex_);
      for (const auto& [id, waiter] : waiters_) {
        if (waiter.bound_to != 0 && waiter.bound_to < term && !waiter.applied) ids.push_back(id);
      }
      std::sort(ids.begin(), ids.end());
      for (uint64_t id : ids) {
        auto it = waiters_.find(id);
        Waiter& waiter = it->second;
        if (waiter.kept.empty()) {
          failed.push_back(std::move(waiter.callback));
          Erase(it);
          continue;
        }
        waiter.bound_to = 0;
        lost.to_repeat.push_back(
            {.id = id, .data = TakeKept(waiter), .of_client = true, .deadline = waiter.added + timeout_});
      }
      failed_.Add(failed.size());
    }
    Fail(failed, error);
    lost.failed = failed.size();
    return lost;
  }

  // Whether a request that waits for the core is still worth proposing. If its client has left, it gets kCanceled.
  bool IsAwaited(uint64_t id, base::Nanos now) {
    std::vector<ApplyCallback> abandoned;
    {
      base::MutexLock lock(mutex_);
      auto it = waiters_.find(id);
      if (it == waiters_.end() || it->second.added + timeout_ <= now) return false;
      if (!it->second.requester.HasLeft()) return true;
      abandoned.push_back(std::move(it->second.callback));
      Erase(it);
      failed_.Add();
    }
    Fail(abandoned, Error::kCanceled);
    return false;
  }

  // The request has taken effect. It is answered when its work in the background is done, and does not expire
  // meanwhile.
  void SetApplied(uint64_t id) {
    base::MutexLock lock(mutex_);
    auto it = waiters_.find(id);
    if (it == waiters_.end()) return;
    it->second.applied = true;
    TakeKept(it->second);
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
      kept_ = 0;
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

  // Of the requests that wait, and so of the entries that are kept.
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
    Requester requester = {};
    base::Term bound_to = 0;      // 0: it waits for the core, or a leader of any term may append it
    base::SharedBytes kept = {};  // its entry, while it is bound and may be repeated
    bool applied = false;         // see SetApplied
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

  base::SharedBytes TakeKept(Waiter& waiter) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    if (!waiter.kept.empty()) --kept_;
    return std::exchange(waiter.kept, {});
  }
  void Erase(absl::flat_hash_map<uint64_t, Waiter>::iterator it) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    bytes_ -= it->second.bytes;
    TakeKept(it->second);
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
  size_t kept_ ABSL_GUARDED_BY(mutex_) = 0;  // waiters that have their entry
  // Changed with the lock, and read without it.
  std::atomic<size_t> bytes_{0};
  base::OwnedCounter failed_;
  Stages stages_;
  RequestDurations durations_;
};

}  // namespace kvd::server
