// Automatic compaction (ETCD: server/etcdserver/api/v3compactor): the leader compacts revisions that are
// older than a given time, or more than a given number of revisions back. Every member samples the revision
// over time, so that a new leader continues at once. A leader that has just joined has no samples yet, so a follower
// makes a compaction that is overdue.
//
// A wall clock may be wrong until a time service has set it. So the time in which a server was stopped counts only after it
// has run for ten minutes, or while space is short.
//
// Without a retention, all history stays until space is short. Then the last retention that was stated applies. If there
// never was one, the leader compacts what is older than ten minutes while that history causes a lack of space. Some clients
// compact by themselves, but have to write a key first, as Kubernetes' API server does, and that write is refused.
//
// Thread-safety: Start and Stop from any thread, once each. Everything else runs on the executor. Ownership:
// shared, since its timers hold it. The hooks are called until the task that Stop posts has run, or until
// the executor has stopped.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "absl/functional/any_invocable.h"
#include "base/executor.h"
#include "common/errors/error.h"
#include "server/member/compaction/revision_times.h"

namespace kvd::server {

class AutoCompactor : public std::enable_shared_from_this<AutoCompactor> {
 public:
  struct Facts {
    // kNone: the member has no vote, or does not know enough of what the others want to keep.
    enum class Role { kNone, kFollower, kLeader };
    Role role = Role::kNone;
    KeyRetention stated = {};      // by the voters, now
    KeyRetention remembered = {};  // Duties::Remember
    int64_t revision = 0;
    int64_t compact_revision = 0;
    bool compacts_for_space = false;   // this member leads, and no voter forbids that
    bool is_short_of_space = false;    // the store is full, or soon will be
    bool history_fills_space = false;  // it is full, and a compaction would end that
    bool is_limit_near = false;        // space is short for a prefix, whose history counts against its limit
    bool clock_is_ahead = false;       // of that of another voter
    bool is_embedded = false;          // its program may never run for long
  };
  struct Hooks {
    std::function<Facts()> facts;
    std::function<void(std::string file)> save;  // of RevisionTimes
    // The revision to compact in place of a planned one; below 1: none. May be null. It is asked at each
    // tick, so that it can learn the times of revisions.
    std::function<int64_t(int64_t planned)> limit;
    // `done` may be called on any thread.
    std::function<void(int64_t revision, absl::AnyInvocable<void(Error)> done)> compact;
  };

  // `saved`: what Hooks::save got last before a restart.
  AutoCompactor(base::Executor& executor, Hooks hooks, std::string_view saved);

  // From `saved`. REQUIRES: Start has not been called.
  const KeyRetention& saved_retention() const { return times_.retention(); }

  void Start();
  void Stop();

 private:
  void Tick();
  int64_t Target(const Facts& facts) const;
  void Compact(int64_t revision, bool is_for_space);
  base::Nanos Now() const { return executor_.clock().Monotonic(); }

  base::Executor& executor_;
  const Hooks hooks_;
  const base::Nanos started_ = Now();

  // Executor only.
  bool stopped_ = false;
  bool compacting_ = false;
  RevisionTimes times_;
  base::Nanos pause_{0};  // before the next tick
  base::Nanos compacted_at_ = base::Nanos::min();
};

}  // namespace kvd::server
