#include "migrate/migrate_lock.h"

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <climits>
#include <memory>
#include <utility>

#include "absl/time/clock.h"
#include "base/steady_time.h"
#include "base/strings.h"
#include "etcdserverpb/rpc.pb.h"
#include "output/tree.h"

namespace kvd::ctl {
namespace {

constexpr int64_t kLockSeconds = 10;
constexpr std::chrono::milliseconds kRenewLockEvery(500);
// Long enough to leave a member that hangs.
constexpr absl::Duration kLockRenewalTimeout = absl::Seconds(3);
constexpr absl::Duration kNextLookAtLock = absl::Milliseconds(250);
constexpr absl::Duration kLongestWaitForLock = absl::Minutes(1);
constexpr int kReleaseAttempts = 20;

std::string DescribeThisRun() {
  char host[HOST_NAME_MAX + 1] = {};
  if (gethostname(host, HOST_NAME_MAX) != 0) host[0] = '\0';
  return base::StrCat("process ", getpid(), " on ", std::string_view(host));
}

std::string HolderOfLock(const mvccpb::KeyValue& lock) {
  constexpr size_t kShownBytes = 100;
  return Printable(lock.value().substr(0, kShownBytes));
}

std::string LockIsLost() {
  return base::StrCat(
      "this run has lost its lock ", kMigrateLockKey,
      ", so another `kvctl migrate` may have gone on.\nIf none runs, call the same command again.");
}

std::string LockDoesNotEnd() {
  return base::StrCat("the lock ", kMigrateLockKey,
                      " does not expire. If no other `kvctl migrate` runs, delete it with `kvctl del ",
                      kMigrateLockKey, "`");
}

}  // namespace

MigrateLock::~MigrateLock() {
  ends_.Notify();
  if (renewer_.joinable()) renewer_.join();
  Release();
}

void MigrateLock::Release() {
  held_ = false;
  if (lease_ == 0) return;
  etcdserverpb::LeaseRevokeRequest request;
  request.set_id(lease_.exchange(0));
  etcdserverpb::LeaseRevokeResponse response;
  // If the revocation fails, the lease expires by itself.
  for (int attempt = 0; attempt < kReleaseAttempts; ++attempt) {
    if (!IsOverloaded(observer_.client().Call(request, &response, Retry::kRead))) return;
    absl::SleepFor(kNextLookAtLock);
  }
}

Status MigrateLock::Read(etcdserverpb::RangeResponse* found) {
  etcdserverpb::RangeRequest request;
  request.set_key(std::string(kMigrateLockKey));
  return observer_.client().Call(request, found, Retry::kRead);
}

bool MigrateLock::IsOwn(const etcdserverpb::RangeResponse& found) const {
  return !found.kvs().empty() && lease_ != 0 && found.kvs(0).lease() == lease_;
}

Status MigrateLock::FindOtherRun(std::string* reason) {
  *reason = refusal_;
  if (!reason->empty()) return {};
  etcdserverpb::RangeResponse found;
  Status status = Read(&found);
  if (!status.ok() || IsOwn(found)) return status;
  if (held_) {
    *reason = LockIsLost();
  } else if (!found.kvs().empty()) {
    *reason = base::StrCat(
        "another run (", HolderOfLock(found.kvs(0)),
        ") has the lock, and may be replacing a member.\nIf it has ended, call the same command again.");
  }
  return status;
}

Status MigrateLock::Hold(Verdict* verdict) {
  etcdserverpb::RangeResponse found;
  Status status = Read(&found);
  if (!status.ok()) return status;
  *verdict = Verdict::kLookAgain;
  if (IsOwn(found)) {
    if (held_) *verdict = Verdict::kGoOn;
    held_ = true;
  } else if (held_) {
    refusal_ = LockIsLost();
  } else if (!found.kvs().empty()) {
    status = AwaitEnd(found.kvs(0));
  } else {
    status = Take();
    // A member that is missing must be able to return. No run begins with a further one during an alarm.
    if (ErrorOf(status) == Error::kNoSpace) {
      if (!said_no_space_) {
        out_ << "    the cluster has no space for the lock; take care that no other `kvctl migrate` runs"
             << std::endl;
      }
      said_no_space_ = true;
      *verdict = Verdict::kGoOn;
      return {};
    }
  }
  if (!refusal_.empty()) *verdict = Verdict::kRefused;
  return status;
}

// The response may be lost, so it is ignored. The next Hold reads which run has the lock.
Status MigrateLock::Take() {
  Client& client = observer_.client();
  if (lease_ == 0) {
    etcdserverpb::LeaseGrantRequest request;
    request.set_ttl(kLockSeconds);
    etcdserverpb::LeaseGrantResponse granted;
    Status status = client.Call(request, &granted, Retry::kRead);
    if (!status.ok()) return status;
    lease_ = granted.id();
    FollowObserver();
    if (!renewer_.joinable()) renewer_ = std::thread([this] { Renew(); });
  }
  etcdserverpb::TxnRequest request;
  etcdserverpb::Compare& compare = *request.add_compare();
  compare.set_target(etcdserverpb::Compare::CREATE);
  compare.set_key(std::string(kMigrateLockKey));
  compare.set_create_revision(0);
  etcdserverpb::PutRequest& put = *request.add_success()->mutable_request_put();
  put.set_key(std::string(kMigrateLockKey));
  put.set_value(DescribeThisRun());
  put.set_lease(lease_);
  etcdserverpb::TxnResponse response;
  Status status = client.Call(request, &response, Retry::kRead);
  if (status.code() != Code::kNotFound) return status;
  lease_ = 0;  // it has expired already
  return {};
}

// The holder is alive if the end of its lease moves. A new leader moves the end too.
Status MigrateLock::AwaitEnd(const mvccpb::KeyValue& lock) {
  etcdserverpb::LeaseTimeToLiveRequest request;
  request.set_id(lock.lease());
  uint64_t term = 0;
  absl::Time latest_end = absl::InfiniteFuture();
  int moved = 0;
  if (lock.lease() != 0) {
    out_ << "    waiting: another run (" << HolderOfLock(lock)
         << ") has the lock; if it was killed, the lock ends in about " << kLockSeconds << " seconds"
         << std::endl;
  }
  for (const absl::Time limit = base::SteadyNow() + kLongestWaitForLock;
       lock.lease() != 0 && base::SteadyNow() < limit;) {
    absl::SleepFor(kNextLookAtLock);
    const absl::Time asked = base::SteadyNow();
    etcdserverpb::LeaseTimeToLiveResponse left;
    Status status = observer_.client().Call(request, &left, Retry::kRead);
    if (status.code() == Code::kNotFound) return {};
    if (!status.ok() || left.ttl() < 0) return status;
    if (std::exchange(term, left.header().raft_term()) != left.header().raft_term()) {
      latest_end = absl::InfiniteFuture();
    }
    // The time to live is in whole seconds.
    latest_end = std::min(latest_end, base::SteadyNow() + absl::Seconds(left.ttl()) + absl::Seconds(1));
    moved = left.ttl() > 0 && asked + absl::Seconds(left.ttl()) > latest_end ? moved + 1 : 0;
    // Twice, because the first response after an election may still have the old term.
    if (moved == 2) {
      refusal_ = base::StrCat("another `kvctl migrate` is running (", HolderOfLock(lock),
                              "). Let it finish, or end it and call this command again");
      return {};
    }
  }
  refusal_ = LockDoesNotEnd();
  return {};
}

void MigrateLock::FollowObserver() {
  base::MutexLock lock(mutex_);
  endpoints_ = observer_.client().endpoints();
}

// Unlike a kvd::Session, it changes its endpoints, and does not give up: a lease outlasts a time without a leader.
void MigrateLock::Renew() {
  GlobalOptions options = options_;
  options.discovery_srv.clear();
  std::unique_ptr<Client> client;
  while (!ends_.WaitForNotificationWithTimeout(kRenewLockEvery)) {
    std::vector<std::string> endpoints;
    {
      base::MutexLock lock(mutex_);
      endpoints = endpoints_;
    }
    if (client == nullptr || endpoints != options.endpoints) {
      client.reset();
      options.endpoints = std::move(endpoints);
      client = Client::Create(options).value_or(nullptr);
    }
    if (client == nullptr || lease_ == 0) continue;
    etcdserverpb::LeaseKeepAliveResponse response;
    (void)client->RenewLease(lease_, kLockRenewalTimeout, &response);
  }
}

}  // namespace kvd::ctl
