// Keeps clients to the limits for the keys with a prefix and for the writes of a user (write_limit.h).
//
// Each member checks the requests of its own clients before it proposes them. Members of etcd do not know limits. The
// limit of writes per second holds for the whole cluster, because every member counts all writes when it applies them.
// A member does not know the requests that other members have proposed and that are not applied yet. These requests can
// exceed a limit.
//
// Deletions are never refused: they make room, and give up locks. space_rule.h has the rule for bytes.
//
// Without limits a request costs one atomic load, and a look at its keys for new limits.
//
// Threads: any, except that the observer's functions run on the apply thread. Ownership: borrows everything.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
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

  WriteLimits(const storage::Store& store, const base::Clock& clock) : store_(store), clock_(clock) {}

  // Reads the limits from the store. Before the first request, or on the apply executor.
  void Load();

  // The size of the store at which puts end, in bytes as the quota counts them. To be called several times a second,
  // because it also measures what the limits promise.
  void SetCapacity(uint64_t bytes);

  // Returns nothing if a client's request may be proposed. If a limit counts it then, *done is replaced by a callback that
  // also ends the count. REQUIRES: the caller has the permission for the request.
  // Errors: kPrefixFull, kTooManyWrites and kUserWritesTooMuch, with a reason that names the limit; kTooManyLimits.
  std::optional<ApplyOutcome> Admit(const Caller& caller, const RequestView& request, Shows shows,
                                    ApplyCallback* done);

  // The use of the limits that `shows` accepts, without the watches.
  kvdpb::LimitsResponse Report(Shows shows);

  // (apply) A request of this user made the changes of `revision`. OnCommit follows for them.
  void OnUserWrite(std::string_view user, int64_t revision);

  void OnCommit(int64_t first_revision, int64_t last_revision,
                absl::Span<const storage::Event> events) override;
  void OnReplaced(int64_t current_revision) override;

 private:
  std::optional<ApplyOutcome> AdmitWrites(const Caller& caller, const RequestView& request, Shows shows,
                                          ApplyCallback* done);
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
  const std::shared_ptr<LimitKeys> keys_ = std::make_shared<LimitKeys>();
  base::Mutex mutex_;
  std::shared_ptr<const LimitTable> limits_ ABSL_GUARDED_BY(mutex_) = std::make_shared<const LimitTable>();
};

}  // namespace kvd::server
