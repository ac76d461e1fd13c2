// Automatic compaction (ETCD: server/etcdserver/api/v3compactor): the leader compacts revisions that are
// older than a given time, or more than a given number of revisions back. Every member samples the revision
// over time, so that a new leader continues at once.
//
// Thread-safety: Start and Stop from any thread, once each. Everything else runs on the executor. Ownership:
// shared, since its timers hold it. The hooks are called until the task that Stop posts has run, or until the
// executor has stopped.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "absl/functional/any_invocable.h"
#include "base/executor.h"
#include "server/errors/error.h"

namespace kvd::server {

class AutoCompactor : public std::enable_shared_from_this<AutoCompactor> {
 public:
  struct Options {
    // Exactly one of these two is set.
    base::Nanos keep_time{0};    // periodic mode
    int64_t keep_revisions = 0;  // revision mode
    // Periodic mode: the time between two compactions. Default: keep_time, but at most an hour.
    std::optional<base::Nanos> spacing = std::nullopt;
    std::string reason = "auto compaction";  // for the log
  };
  struct Hooks {
    std::function<bool()> may_compact;  // whether this member should compact now; only a leader does
    std::function<int64_t()> revision;  // the current revision
    // The revision to compact in place of a planned one; below 1: none. May be null.
    std::function<int64_t(int64_t planned)> limit;
    // `done` may be called on any thread.
    std::function<void(int64_t revision, absl::AnyInvocable<void(Error)> done)> compact;
  };

  AutoCompactor(Options options, base::Executor& executor, Hooks hooks);

  void Start();
  void Stop();

 private:
  base::Nanos Interval() const;  // between two ticks
  base::Nanos Spacing() const;   // between two compactions
  void Schedule();
  void Tick();
  std::optional<int64_t> Target();
  void Compact(int64_t revision);

  const Options options_;
  base::Executor& executor_;
  const Hooks hooks_;

  // Executor only.
  bool stopped_ = false;
  bool compacting_ = false;
  std::deque<int64_t> samples_;  // periodic mode: the revision at each tick of the last keep_time
  base::Nanos last_success_{0};
  base::Nanos spacing_{0};
  int64_t compacted_ = 0;
};

}  // namespace kvd::server
