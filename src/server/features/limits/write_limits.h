// Keeps clients to the limits for the keys with a prefix and for the writes of a user (write_limit.h).
//
// Each member checks the requests of its own clients before it proposes them. Members of etcd do not know limits. A write
// above a rate waits (waiting_writes.h). A rate holds for the whole cluster, because every member counts all applied writes.
// A member does not know the requests that other members have proposed and that are not applied yet. These requests can
// exceed a limit.
//
// Deletions are never refused, and never wait: they make room, and give up locks. space_rule.h has the rule for bytes.
//
// Without limits a request costs one atomic load, and a look at its keys for new limits.
//
// Threads: any, except that the observer's functions run on the apply thread. Ownership: borrows everything.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/types/span.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "common/errors/error.h"
#include "common/formats/write_limit.h"
#include "server/auth/caller.h"
#include "server/features/limits/limit_keys.h"
#include "server/features/limits/limit_table.h"
#include "server/features/limits/waiting_writes.h"
#include "server/requests/apply_outcome.h"
#include "server/requests/request_view.h"
#include "storage/event.h"

namespace kvdpb {
class LimitsResponse;
}
namespace kvd::storage {
class Store;
}

namespace kvd::server {

class WriteLimits final : public storage::StoreObserver {
 public:
  // Whether the client may know the use of a limit.
  using Shows = absl::FunctionRef<bool(const WriteLimit&)>;

  // Nothing if the request may be proposed; or its refusal; or what it needs to wait for its turn.
  using Admission = std::variant<std::monostate, ApplyOutcome, RateClaim>;
  // Gets nothing at the write's turn. Otherwise it gets the refusal, and the write has had no effect.
  using AfterWait = absl::AnyInvocable<void(std::optional<ApplyOutcome> refusal)>;

  // The last two are those of WaitingWrites.
  WriteLimits(const storage::Store& store, base::Executor& executor, std::function<size_t()> waiting_memory)
      : store_(store), clock_(executor.clock()), waiting_(executor, std::move(waiting_memory)) {}

  // Reads the limits from the store. Before the first request, or on the apply executor.
  void Load();

  // The size of the store at which puts end, in bytes as the quota counts them. To be called several times a second,
  // because it also measures what the limits promise.
  void SetCapacity(uint64_t bytes);

  // Decides on a client's request. If it may be proposed and a limit counts it, *done is replaced by a callback that also
  // ends the count. `has_turn`: the request has waited. REQUIRES: the caller has the permission for the request.
  // Errors: kPrefixFull, with a reason that names the limit; kTooManyLimits.
  Admission Admit(const Caller& caller, const RequestView& request, bool has_turn, Shows shows,
                  ApplyCallback* done);
  // As WaitingWrites::Add. At the turn, `then` must call Admit again before it returns.
  // Errors: kTooManyWrites and kUserWritesTooMuch, with a reason that names the limit; kCanceled.
  void Wait(RateClaim claim, size_t memory, base::Nanos deadline, Requester requester, AfterWait then);
  void StopWaiting() { waiting_.StopWaiting(); }

  // The use of the limits that `shows` accepts, without the watches.
  kvdpb::LimitsResponse Report(Shows shows);

  // (apply) A request of this user made the changes of `revision`. OnCommit follows for them.
  void OnUserWrite(std::string_view user, int64_t revision);

  void OnCommit(int64_t first_revision, int64_t last_revision,
                absl::Span<const storage::Event> events) override;
  void OnReplaced(int64_t current_revision) override;

 private:
  Admission AdmitWrites(const Caller& caller, const RequestView& request, bool has_turn, Shows shows,
                        ApplyCallback* done);
  ApplyOutcome RefuseForRate(const WriteRate& rate, std::string_view cause);
  // Gives the rates of `old` the values of `limit`, or makes new ones. Both may be null.
  LimitRates RatesOf(const WriteLimit* limit, const LimitAccount* old);
  // Takes the limit of this key from the store. Publish puts the changes in force.
  void Reload(const std::string& key);
  void Publish();
  std::shared_ptr<const LimitTable> Current();
  void CountChanges(absl::Span<const storage::Event> events);
  // Asks the store for its size, and returns the free space.
  FreeSpace MeasureFree();
  void MeasurePromised(const LimitTable& limits);

  const storage::Store& store_;
  const base::Clock& clock_;
  WaitingWrites waiting_;
  std::atomic<bool> has_limits_{false};
  std::atomic<int64_t> capacity_{INT64_MAX};
  std::atomic<int64_t> size_{0};  // of the store; too high after a compaction, until MeasureFree
  std::atomic<int64_t> promised_{0};
  // On the apply thread: whose changes the next OnCommit gets. Empty while no limit is for a user.
  struct UserWrite {
    int64_t revision;
    std::string user;
  };
  std::vector<UserWrite> user_writes_;
  bool has_user_limits_ = false;
  std::map<std::string, std::shared_ptr<LimitAccount>> by_key_;  // on the apply thread
  uint64_t rates_ = 0;                                           // likewise: how many there have been
  const std::shared_ptr<LimitKeys> keys_ = std::make_shared<LimitKeys>();
  base::Mutex mutex_;
  std::shared_ptr<const LimitTable> limits_ ABSL_GUARDED_BY(mutex_) = std::make_shared<const LimitTable>();
};

}  // namespace kvd::server
