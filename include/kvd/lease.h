// Leases, and the locks and elections that are built on them. Their keys are those of etcd's clients, so
// `etcdctl lock` and `etcdctl elect` take part in the same locks and elections.
//
// Threads: every function may be called from any thread. Destructors wait up to 2 seconds for the cluster.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "kvd/future.h"
#include "kvd/status.h"
#include "kvd/transaction.h"

namespace kvd {

struct LeaseInfo {
  int64_t id = 0;
  std::chrono::seconds ttl{0};         // as granted, which may be more than was asked for
  std::chrono::seconds remaining{0};   // rounded down
  std::vector<std::string> keys = {};  // only from DescribeLease
};

// A lease that is renewed until this object is destroyed, which ends it and deletes its keys.
class KVD_API Session {
 public:
  virtual ~Session() = default;
  virtual int64_t id() const = 0;
  // False for good once the lease has ended, or may have: it could not be renewed in time.
  virtual bool is_alive() const = 0;
  virtual std::chrono::seconds ttl() const = 0;
  // Is ready when is_alive becomes false, with the reason: kNotFound if the lease has expired or was revoked,
  // which the next renewal finds out; kDeadlineExceeded if it could not be renewed in time; kCancelled if
  // this program has ended the session; kAborted if the client has stopped.
  virtual Future<Status> Ended() = 0;
  // Ends the lease now. The destructor has nothing to wait for then; after an error it begins another try.
  Status Revoke(const CallOptions& options = {}) { return RevokeAsync(options).Get(); }
  virtual Future<Status> RevokeAsync(const CallOptions& options = {}) = 0;
  // Stops the renewals, and leaves the lease to its TTL. Client::ResumeSession takes it up, also in another
  // process.
  virtual void Detach() = 0;
};

struct ClaimOptions {
  // How long others wait after this program has crashed.
  std::chrono::seconds ttl{15};
  bool wait = true;  // false: fails with kAlreadyExists if another program holds it
  // false: the claim ends once it could not be renewed in time. true: the renewals go on until the cluster says
  // that the lease has ended, and is_held is false meanwhile. For a holder that cannot stop its work.
  bool keep_renewing = false;
};

// A lock that this program holds, or its leadership of an election. Destroying the object gives it up. It is
// lost with its lease, or when its key is deleted.
class KVD_API Claim {
 public:
  virtual ~Claim() = default;
  // False while it is lost, or may be. What must not happen twice also needs Guard in its transaction.
  virtual bool is_held() const = 0;
  virtual const std::string& key() const = 0;
  // Is higher for each later owner: a fencing token for other systems.
  virtual int64_t revision() const = 0;
  // For keys that are to be deleted when the claim ends.
  virtual int64_t lease() const = 0;
  // A condition that holds as long as this program is the owner.
  Compare Guard() const { return Compare::CreateRevision(key(), Is::kEqual, revision()); }
  // Is ready when the claim has ended, with a reason as in Session::Ended.
  virtual Future<Status> Ended() = 0;
  // Changes the value that others see. Errors: kFailedPrecondition if this program is not the owner any more.
  Status Proclaim(std::string_view value, const CallOptions& options = {}) {
    return ProclaimAsync(value, options).Get();
  }
  virtual Future<Status> ProclaimAsync(std::string_view value, const CallOptions& options = {}) = 0;
  // Unlocks, or resigns. The destructor has nothing to wait for then; after an error it begins another try.
  Status Release(const CallOptions& options = {}) { return ReleaseAsync(options).Get(); }
  virtual Future<Status> ReleaseAsync(const CallOptions& options = {}) = 0;
};

}  // namespace kvd
