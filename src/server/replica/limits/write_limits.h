// Keeps clients to the limits for the keys with a prefix and for the writes of a user (write_limit.h).
//
// Each member checks the requests of its own clients before it proposes them. Members of etcd do not know limits. The
// limit of writes per second holds for the whole cluster, because every member counts all writes when it applies them.
// A member does not know the requests that other members have proposed and that are not applied yet. These requests can
// exceed a limit.
//
// Deletions are never refused: they make room, and give up locks.
//
// Without limits a request costs one atomic load, and a look at its keys for new limits.
//
// Threads: Admit from any thread. The observer's functions run on the apply thread. Ownership: borrows everything.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/types/span.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "server/auth/caller.h"
#include "server/errors/error.h"
#include "server/replica/limits/limit_keys.h"
#include "server/replica/limits/write_limit.h"
#include "server/requests/apply_outcome.h"
#include "server/requests/request_view.h"
#include "storage/event.h"

namespace kvd::storage {
class Store;
}

namespace kvd::server {

class WriteLimits final : public storage::StoreObserver {
 public:
  WriteLimits(const storage::Store& store, const base::Clock& clock) : store_(store), clock_(clock) {}

  // Reads the limits from the store. Before the first request, or on the apply executor.
  void Load();

  // Whether a client's request may be proposed. If so, and if a limit counts it, *done is replaced by a callback that
  // also ends the count. REQUIRES: the caller has the permission for the request.
  // Errors: kPrefixFull, kTooManyWrites, kUserWritesTooMuch, kTooManyLimits.
  Error Admit(const Caller& caller, const RequestView& request, ApplyCallback* done);

  // (apply) A request of this user made the changes of `revision`. OnCommit follows for them.
  void OnUserWrite(std::string_view user, int64_t revision);

  void OnCommit(int64_t first_revision, int64_t last_revision,
                absl::Span<const storage::Event> events) override;
  void OnReplaced(int64_t current_revision) override;

 private:
  class Limit;
  class Measure;
  using Limits = std::vector<std::shared_ptr<Limit>>;

  Error AdmitWrites(const Caller& caller, const RequestView& request, ApplyCallback* done);
  // Takes the limit of this key from the store. Publish puts the changes in force.
  void Reload(const std::string& key);
  void Publish();
  std::shared_ptr<const Limits> Current();
  void CountPuts(absl::Span<const storage::Event> events);

  const storage::Store& store_;
  const base::Clock& clock_;
  std::atomic<bool> has_limits_{false};
  // On the apply thread: whose changes the next OnCommit gets. Empty while no limit is for a user.
  struct UserWrite {
    int64_t revision;
    std::string user;
  };
  std::vector<UserWrite> user_writes_;
  bool has_user_limits_ = false;
  std::map<std::string, std::shared_ptr<Limit>> by_key_;  // on the apply thread
  const std::shared_ptr<LimitKeys> keys_ = std::make_shared<LimitKeys>();
  base::Mutex mutex_;
  std::shared_ptr<const Limits> limits_ ABSL_GUARDED_BY(mutex_) = std::make_shared<const Limits>();
};

}  // namespace kvd::server
