#include "server/member/compaction/auto_compactor.h"

#include <algorithm>
#include <utility>

#include "base/backoff.h"
#include "base/log.h"

namespace kvd::server {
namespace {

constexpr base::Nanos kLongestSpacing = std::chrono::hours(1);
constexpr base::Nanos kRevisionSpacing = std::chrono::minutes(5);
// A watcher that moves to another member reads the latest revisions there.
constexpr base::Nanos kNoSpaceKeepTime = std::chrono::minutes(10);
// The first ticks come sooner, for a process that does not live long.
constexpr base::Nanos kFirstTick = std::chrono::milliseconds(250);
constexpr base::Nanos kLongestTick = std::chrono::minutes(1);
constexpr int kTicksPerRetention = 10;
constexpr base::Nanos kTimeToSetClock = std::chrono::minutes(10);

base::Nanos SampledTime(const AutoCompactor::Facts& facts) {
  const base::Nanos time = (facts.stated.is_set() ? facts.stated : facts.remembered).time;
  return time > base::Nanos(0) ? time : kNoSpaceKeepTime;
}

}  // namespace

AutoCompactor::AutoCompactor(base::Executor& executor, Hooks hooks, std::string_view saved)
    : executor_(executor), hooks_(std::move(hooks)), times_(executor.clock(), saved) {}

void AutoCompactor::Start() {
  executor_.Post([self = shared_from_this()] { self->Tick(); });
}

void AutoCompactor::Stop() {
  executor_.Post([self = shared_from_this()] { self->stopped_ = true; });
}

void AutoCompactor::Tick() {
  if (stopped_) return;
  const Facts facts = hooks_.facts();
  const bool counts_stops = !facts.clock_is_ahead && (facts.is_embedded || facts.is_short_of_space ||
                                                      Now() >= started_ + kTimeToSetClock);
  times_.CountStops(counts_stops);
  // A server that keeps being restarted has only the times of its runs, so it saves them also while it is idle.
  const bool needs_run_time =
      !counts_stops && facts.stated.is_set() && times_.Before(SampledTime(facts)) < facts.revision;
  if (times_.Record(facts.revision, SampledTime(facts), facts.remembered) || needs_run_time)
    hooks_.save(times_.Encode());
  int64_t target = compacting_ ? 0 : Target(facts);
  if (hooks_.limit != nullptr) target = hooks_.limit(target);
  if (target > std::max<int64_t>(facts.compact_revision, 0)) Compact(target, !facts.stated.is_set());
  const base::Nanos usual = std::min(SampledTime(facts) / kTicksPerRetention, kLongestTick);
  pause_ = base::Backoff{kFirstTick, usual}.After(pause_);
  executor_.PostAfter(pause_, [self = shared_from_this()] { self->Tick(); });
}

// Below 1: none.
int64_t AutoCompactor::Target(const Facts& facts) const {
  KeyRetention kept = facts.stated;
  if (!kept.is_set()) {
    if (!facts.compacts_for_space) return 0;
    if (!facts.remembered.is_set()) return facts.history_fills_space ? times_.Before(kNoSpaceKeepTime) : 0;
    if (!facts.is_short_of_space) return 0;
    kept = facts.remembered;
  }
  const bool is_periodic = kept.time > base::Nanos(0);
  const base::Nanos spacing = is_periodic ? std::min(kept.time, kLongestSpacing) : kRevisionSpacing;
  const int64_t by_revisions = facts.revision - kept.revisions;
  bool is_due = false;
  if (facts.role == Facts::Role::kLeader) {
    // As in etcd, a new store is not compacted within the first spacing. A restart does not begin that time anew.
    is_due = facts.is_short_of_space || facts.is_limit_near ||
             (Now() >= compacted_at_ + spacing && times_.Before(spacing) > 0);
  } else if (facts.role == Facts::Role::kFollower && is_periodic) {
    const int64_t overdue = times_.Before(kept.time + kept.time / 50 + spacing + spacing / 2);
    is_due = std::min(overdue, by_revisions) > facts.compact_revision && Now() >= compacted_at_ + spacing;
  }
  if (!is_due) return 0;
  return is_periodic ? std::min(by_revisions, times_.Before(kept.time)) : by_revisions;
}

void AutoCompactor::Compact(int64_t revision, bool is_for_space) {
  KVD_LOG(kInfo, "starting auto compaction", {"revision", revision},
          {"reason", is_for_space ? "no space" : "auto compaction"});
  compacting_ = true;
  hooks_.compact(revision, [self = shared_from_this(), revision, begun = Now()](Error error) {
    self->executor_.Post([self, revision, begun, error] {
      self->compacting_ = false;
      // kCompacted: a client has compacted further.
      if (error == Error::kOk || error == Error::kCompacted) {
        self->compacted_at_ = begun;
        KVD_LOG(kInfo, "completed auto compaction", {"revision", revision});
      } else {
        KVD_LOG(kWarn, "failed auto compaction", {"revision", revision}, {"error", ErrorText(error)});
      }
    });
  });
}

}  // namespace kvd::server
