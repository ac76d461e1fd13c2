// Lets one `kvctl migrate` at a time work on a cluster. Two runs would each stop a member.
//
// The lock is a key with a lease, so that the lock of a killed run ends by itself.
//
// Thread-compatible. All calls block. Ownership: borrows the observer, and talks to the members that it talks to.
#pragma once

#include <atomic>
#include <cstdint>
#include <ostream>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "base/mutex.h"
#include "base/notification.h"
#include "migrate/migrate_observer.h"

namespace kvd::ctl {

inline constexpr std::string_view kMigrateLockKey = "/_kvctl/migrate-lock";

class MigrateLock {
 public:
  // `options` must outlive the lock. `out` gets the reasons for waiting, and warnings.
  MigrateLock(const GlobalOptions& options, MigrateObserver& observer, std::ostream& out)
      : options_(options), observer_(observer), out_(out) {}
  // Releases the lock.
  ~MigrateLock();

  enum class Verdict {
    kGoOn,       // no other run has acted since the last call
    kLookAgain,  // another run may have acted since the last look at the cluster
    kRefused,    // another run has the lock, or this one has lost it
  };
  // Takes the lock, or confirms that this run still has it. Waits for the lease of a run that has ended. The alarm
  // NOSPACE prevents a new lock. The verdict then is kGoOn, unless another run has the lock. Returns the status of
  // an RPC that fails. Hold can be repeated after an error.
  Status Hold(Verdict* verdict);
  // Gives the lock up, also one that has expired. The next Hold takes it as a new run would.
  void Release();
  // For the operator; empty before the verdict kRefused.
  const std::string& refusal() const { return refusal_; }

  // Takes no lock. *reason says that another run has the lock, or that this one has lost it; otherwise it is empty.
  Status FindOtherRun(std::string* reason);

  // Call it after each Observe, so that the renewals avoid the member that is replaced.
  void FollowObserver();

 private:
  Status Read(etcdserverpb::RangeResponse* found);
  bool IsOwn(const etcdserverpb::RangeResponse& found) const;
  Status Take();
  // Returns when the lease has ended, or sets the refusal.
  Status AwaitEnd(const mvccpb::KeyValue& lock);
  void Renew();

  const GlobalOptions& options_;
  MigrateObserver& observer_;
  std::ostream& out_;
  bool held_ = false;
  bool said_no_space_ = false;
  std::string refusal_;

  std::atomic<int64_t> lease_{0};
  base::Mutex mutex_;
  std::vector<std::string> endpoints_ ABSL_GUARDED_BY(mutex_);
  base::Notification ends_;
  std::thread renewer_;
};

}  // namespace kvd::ctl
