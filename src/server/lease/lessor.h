// The leases of one member, and the keys that are attached to each. On the leader ("primary") the lessor also
// knows when each lease expires.
//
// Grants, revocations and attachments come from the applied log, so they are equal on every member. Only the leader
// lets leases expire: it proposes a LeaseRevoke for each expired lease, and the lease ends when that entry is applied.
//
// The applier stores a LeaseRecord for each lease (lease_record.h) in the batch of the entry. Attachments are
// not stored here. When a member starts, it calls Recover for every record, then Attach for every key that
// names a lease.
//
// Time: expiry is measured on a LeaseClock. Every member counts the time of the leases that nobody renews
// (lease_counter.h), and the leader writes to the log what they need for that (lease_recorder.h). A new leader goes on from
// its count, and gives each other lease its full TTL. So a change of leaders never hastens an expiry.
//
// Thread-safety: any thread may call every method. The applier calls those "from the applied log" in log order. The
// callbacks of Options run on `executor`. Other callbacks run on the caller's thread or, if they had to wait, on the
// thread that ends the wait. The destructor drops them. No lock is held while a callback runs.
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
#include "common/errors/error.h"
#include "server/lease/lease_entry.h"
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

class Lessor {
 public:
  // Gets whether an entry has been applied.
  using Logged = absl::AnyInvocable<void(bool ok)>;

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
    // How often the leader also writes etcd's checkpoints, for leases that live longer than this. Zero: never.
    base::Nanos checkpoint_interval{0};
    size_t max_entry_items = 1024;
    // Must propose a LeaseRevoke for each lease, valid only in this term, and call ExpiredDone when all are answered.
    absl::AnyInvocable<void(uint64_t term, std::vector<int64_t> ids)> on_expired = nullptr;
    // Must propose the entry after those of earlier calls, valid only in this term; 0: in any.
    absl::AnyInvocable<void(uint64_t term, const LeaseEntry&, Logged)> on_entry = nullptr;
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
  // What the caller must store.
  struct Changes {
    std::vector<LeaseRecord> records;
    std::optional<StoredLeaseClock> clock;
  };
  // Passes over leases that do not exist.
  Changes Apply(const LeaseEntry& entry);
  // Before the first entry of a term, whatever it contains.
  void BeginTerm(uint64_t term);
  // Attaches the key to this lease, and detaches it from any other. Does nothing if the lease does not exist.
  // Takes a time that grows with the logarithm of the lease's keys, as does Detach.
  void Attach(int64_t id, std::string_view key);
  void Detach(std::string_view key);

  // --- When a member starts ---

  // Adds a stored lease, or replaces the one with this ID. Raises the TTL to min_ttl_s.
  void Recover(const LeaseRecord& record);
  // After the last call of Recover.
  void RecoverClock(const std::optional<StoredLeaseClock>& stored, uint64_t applied_term);
  // Asks the leader for the time that this member has not counted, once it has caught up after a start or a snapshot.
  void AskForTime();
  // Removes all leases, before those of a received snapshot are recovered. Waiting renewals fail with
  // kNotLeader. The lessor is not primary afterwards.
  void Clear();

  // --- Leadership ---

  // Whether another member is known to lead. Time counts only then, and on the primary.
  void Follow(bool has_leader);
  // This member has won the election of this term. Tells the others at once that their counts stay valid, because it may
  // be replaced before it has applied its log.
  void OnElected(uint64_t term);
  // This member leads in this term, and has applied all earlier ones: leases begin to expire. Each ends `extend` later
  // than it would have, which is an election timeout. That does not add up over several changes of the leader.
  void Promote(uint64_t term, base::Nanos extend);
  // The log may lack renewals, as after a recovery. The next Promote gives each lease its full TTL.
  void ForgetCounts();
  // This member no longer leads: leases do not expire here, and waiting renewals fail with kNotLeader.
  void Demote();
  // The term of the last Promote; 0 if this member is not primary.
  uint64_t primary_in() const;
  // Before the primary stops: writes the present time to the log. Calls `done` at once if there is nothing to write.
  void RecordTime(Logged done);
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

  // Whether other members may count the time of one of these leases, so that its renewal needs LogRenewals first.
  bool NeedsEntry(const std::vector<int64_t>& ids) const;
  // Writes one entry for those of the leases that need it, or for as many as fit.
  void LogRenewals(std::vector<int64_t> ids, Logged done);
  // Gives the lease its full TTL again. Errors: kLeaseNotFound; kNotLeader, also if the renewal needs an entry.
  //
  // A lease that has expired but is not revoked yet is not renewed: `done` waits, and gets kLeaseNotFound once the
  // lease is revoked, or kNotLeader.
  //
  // REQUIRES: the caller has confirmed its leadership with a quorum, and limits the wait.
  void Renew(int64_t id, RenewCallback done);
  // Renews the leases in order, up to the first one for which Renew would wait or fail with kNotLeader. Returns
  // their TTLs, with 0 for a lease that does not exist. REQUIRES: as Renew.
  std::vector<int64_t> RenewAtOnce(const std::vector<int64_t>& ids);
  // For renewals that have failed: the leases that have not expired get their full TTL, but the next leader may not know.
  void Prolong(const std::vector<int64_t>& ids);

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
