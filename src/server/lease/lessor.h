// The leases of one member, and the keys that are attached to each. On the leader ("primary") the lessor also
// knows when each lease expires.
//
// Grants, revocations, checkpoints and attachments come from the applied log, so they are equal on every
// member. Only the leader lets leases expire: it proposes a LeaseRevoke for each expired lease, and the lease
// ends when that entry is applied.
//
// The applier stores a LeaseRecord for each lease (lease_record.h) in the batch of the entry. Attachments are
// not stored here. When a member starts, it calls Recover for every record, then Attach for every key that
// names a lease.
//
// Time: expiry is measured on a LeaseClock, which leaves out the pauses of the process. A new leader gives every
// lease its full TTL, or the time that its last checkpoint recorded, plus `extend`. So a change of leaders can delay an expiry, but
// never hasten it.
//
// Thread-safety: any thread may call every method. The applier calls Grant, Revoke, Checkpoint, Attach and
// Detach in log order. The callbacks of Options run on `executor`. The callback of Renew runs on the caller's
// thread or, if it had to wait, on the thread that calls Revoke, Checkpoint, Clear or Demote. The destructor
// drops it. No lock is held while one of these callbacks runs.
//
// Ownership: `executor` must outlive the lessor or have been stopped. Units: TTLs are seconds, as in the API.
// Errors: kLeaseNotFound, kLeaseExists, kLeaseTtlTooLarge. Renewals fail with kNotLeader where this member
// does not lead; the caller then asks the leader.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "base/clock.h"
#include "base/key_interval.h"
#include "base/metrics.h"
#include "server/errors/error.h"
#include "server/lease/lease_record.h"

namespace kvd::base {
class Executor;
}
namespace kvd::storage {
class LeaseBinder;
}  // namespace kvd::storage

namespace kvd::server {

inline constexpr int64_t kMaxLeaseTtlSeconds = 9'000'000'000;

// The shortest TTL that a member grants: 1.5 election timeouts, rounded up.
int64_t MinLeaseTtlSeconds(base::Nanos election_timeout);

struct LeaseCheckpoint {
  int64_t id = 0;
  int64_t remaining_ttl_s = 0;
};

class Lessor {
 public:
  struct Options {
    int64_t min_ttl_s = 2;
    base::Nanos scan_interval = std::chrono::milliseconds(500);
    // The most expired leases in one call of on_expired. The next call follows ExpiredDone.
    int max_expired_at_once = 2000;
    // The revocations per second that a cluster is assumed to manage. After a change of leaders, leases that
    // would expire together are spread so that no more expire per second.
    int revokes_per_second = 20'000;
    // An expired lease that still exists after this time is given to on_expired again.
    base::Nanos revoke_retry_interval = std::chrono::seconds(3);
    // How often the leader records the remaining time of leases that live longer than this. Zero: never.
    base::Nanos checkpoint_interval{0};
    // Until its first renewal, a lease also gets one after each fifth of its TTL. For members that restart often.
    bool checkpoints_early = false;
    int max_checkpoints_per_scan = 1000;
    // Must propose a LeaseRevoke for each lease, and call ExpiredDone when all are answered. Called on the
    // primary only.
    absl::AnyInvocable<void(std::vector<int64_t> ids)> on_expired = nullptr;
    // Must propose one LeaseCheckpoint request. Called on the primary only, and only if checkpoint_interval >
    // 0.
    absl::AnyInvocable<void(std::vector<LeaseCheckpoint>)> on_checkpoint = nullptr;
  };
  // Gets the TTL that is now in force.
  using RenewCallback = absl::AnyInvocable<void(ErrorOr<int64_t> ttl_s)>;

  struct Info {
    int64_t id = 0;
    int64_t granted_ttl_s = 0;
    // Whole seconds, at least 0. On other members than the primary it is the granted TTL.
    int64_t remaining_ttl_s = 0;
    std::vector<std::string> keys = {};  // sorted; only if asked for
  };

  Lessor(Options options, base::Executor& executor);
  ~Lessor();
  Lessor(const Lessor&) = delete;
  Lessor& operator=(const Lessor&) = delete;

  // For the store, which checks leases and attaches keys while entries are applied.
  storage::LeaseBinder& binder();

  // --- From the applied log ---

  // Raises the TTL to min_ttl_s. The caller stores the record. kLeaseNotFound if id is 0,
  // kLeaseExists, kLeaseTtlTooLarge.
  ErrorOr<LeaseRecord> Grant(int64_t id, int64_t ttl_s);
  // Removes the lease and returns its keys, sorted. The caller deletes them and the record in one revision.
  // kLeaseNotFound.
  ErrorOr<std::vector<std::string>> Revoke(int64_t id);
  // Records the remaining time of a lease; 0 clears the checkpoint. The caller stores the record.
  // kLeaseNotFound.
  ErrorOr<LeaseRecord> Checkpoint(int64_t id, int64_t remaining_ttl_s);
  // Attaches the key to this lease, and detaches it from any other. Does nothing if the lease does not exist.
  // Takes a time that grows with the logarithm of the lease's keys, as does Detach.
  void Attach(int64_t id, std::string_view key);
  void Detach(std::string_view key);

  // --- When a member starts ---

  // Adds a stored lease, or replaces the one with this ID. Raises the TTL to min_ttl_s.
  void Recover(const LeaseRecord& record);
  // Removes all leases, before those of a received snapshot are recovered. Waiting renewals fail with
  // kNotLeader. The lessor is not primary afterwards.
  void Clear();

  // --- Leadership ---

  // This member leads now: leases begin to expire. Each gets its remaining time plus `extend`, an election
  // timeout.
  void Promote(base::Nanos extend);
  // This member no longer leads: leases do not expire here, and waiting renewals fail with kNotLeader.
  void Demote();
  bool IsPrimary() const;
  // The deadlines of leases by their IDs, on the wall clock.
  using Ends = std::vector<std::pair<int64_t, base::Nanos>>;
  // Demotes, and returns the deadlines at that time.
  Ends Resign();
  // The next Promote gives these leases no more time. REQUIRES: no member has led since the Resign that returned them.
  void Resume(Ends ends);
  // Whether one of them exists, and had expired at that Promote.
  bool HasOverdue() const;
  // The proposals of the last on_expired have ended, with or without success. The next expired leases may
  // follow.
  void ExpiredDone();

  // Until the result is passed to ResumeExpiry, no lease expires whose deadline is still ahead. Pauses may
  // overlap. A lease that only an earlier pause keeps alive expires with that pause, unless it is in `renewing`.
  [[nodiscard]] base::Nanos PauseExpiry(const std::vector<int64_t>& renewing);
  void ResumeExpiry(base::Nanos paused_at);

  // --- Requests ---

  // Gives the lease its full TTL again. Errors: kNotLeader, kLeaseNotFound.
  //
  // `done` waits in two cases. A lease that has expired but is not revoked yet is not renewed: `done` gets
  // kLeaseNotFound once it is revoked, or kNotLeader. A lease with a checkpoint is renewed, but the next
  // leader would use the checkpoint: `done` waits until the log has cleared it.
  //
  // REQUIRES: the caller has confirmed its leadership with a quorum, and limits the wait.
  void Renew(int64_t id, RenewCallback done);
  // Renews the leases in order, up to the first one for which Renew would wait or fail with kNotLeader. Returns
  // their TTLs, with 0 for a lease that does not exist. REQUIRES: as Renew.
  std::vector<int64_t> RenewAtOnce(const std::vector<int64_t>& ids);
  // The number of renewals whose callback waits.
  size_t waiting_renewals() const;

  bool Exists(int64_t id) const;
  // Errors: kLeaseNotFound. With many keys it takes long, but holds the lock for a few milliseconds at most.
  // Keys that are detached meanwhile stay in memory until no such call is under way. So do not make these
  // calls on several threads all the time.
  ErrorOr<Info> TimeToLive(int64_t id, bool with_keys) const;
  // The memory that Info::keys would take, about; 0 if there is no such lease. O(1).
  size_t KeyListBytes(int64_t id) const;
  // The IDs of all leases, by expiry, then by ID.
  std::vector<int64_t> Leases() const;
  // Whether every key that is attached to the lease has a property. `holds` returns an interval of keys that
  // have it, around the given key and longer than this single key; nothing if the key does not have it. The
  // interval must be valid until the next call. `holds` must not call the lessor.
  // With many keys it is called at most once for each of the intervals, and not for each key.
  using Holds = absl::FunctionRef<std::optional<base::KeyInterval>(std::string_view key)>;
  bool AllKeys(int64_t id, Holds holds) const;
  // Whether a new lease may have this ID.
  bool IsFree(int64_t id) const { return id != 0 && !Exists(id); }
  size_t size() const;

  // For the metrics.
  struct Stats {
    base::Counter granted, revoked, renewed;
    base::Histogram ttl_seconds{base::ExponentialBounds(1, 2, 24)};
  };
  const Stats& stats() const;

 private:
  struct Impl;
  std::shared_ptr<Impl> impl_;
};

}  // namespace kvd::server
