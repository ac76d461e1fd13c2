#include "server/lease/lessor.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <map>
#include <set>
#include <utility>

#include "absl/container/btree_set.h"
#include "absl/container/node_hash_map.h"
#include "base/executor.h"
#include "base/mutant.h"
#include "base/mutex.h"
#include "base/sites.h"
#include "server/lease/deadline_heap.h"
#include "server/lease/lease_clock.h"
#include "storage/event.h"

namespace kvd::server {
namespace {

using base::Nanos;

constexpr Nanos kForever = Nanos::max();
// Deadlines are at most 100 years ahead: kMaxLeaseTtlSeconds in nanoseconds would not fit 64 bits.
constexpr int64_t kMaxSecondsAhead = int64_t{100} * 365 * 24 * 3600;
// Lists of no more keys are copied under the lock, which takes less than a tenth of a millisecond.
constexpr size_t kKeysUnderLock = 1024;
// A lease with more keys also has a sorted set of them. Without the set, it takes less time to attach a key. The
// leases of Kubernetes' events are smaller.
constexpr size_t kMostUnorderedKeys = 1024;

Nanos Seconds(int64_t s) {
  return std::chrono::seconds(std::min(s, kMaxSecondsAhead));
}

int64_t CeilSeconds(Nanos d) {
  const int64_t s = std::chrono::duration_cast<std::chrono::seconds>(d).count();
  return std::chrono::seconds(s) < d ? s + 1 : s;
}

// The lease that a key is attached to, and the position of the key in the lease's list.
struct Attachment {
  int64_t lease;
  size_t position;
};
struct KeyHash {
  using is_transparent = void;
  size_t operator()(std::string_view key) const { return std::hash<std::string_view>()(key); }
};
// Leases hold pointers to the entries, which a node_hash_map does not move.
using AttachedKeys = absl::node_hash_map<std::string, Attachment, KeyHash, std::equal_to<>>;
using AttachedKey = AttachedKeys::value_type;

struct ByKey {
  using is_transparent = void;
  static std::string_view KeyOf(const AttachedKey* key) { return key->first; }
  static std::string_view KeyOf(std::string_view key) { return key; }
  template <typename A, typename B>
  bool operator()(const A& a, const B& b) const {
    return KeyOf(a) < KeyOf(b);
  }
};
using OrderedKeys = absl::btree_set<const AttachedKey*, ByKey>;

// Reads only the strings of the entries, which never change.
std::vector<std::string> Sorted(const std::vector<AttachedKey*>& keys) {
  std::vector<std::string> out;
  out.reserve(keys.size());
  for (const AttachedKey* key : keys) out.push_back(key->first);
  std::sort(out.begin(), out.end());
  return out;
}

}  // namespace

int64_t MinLeaseTtlSeconds(Nanos election_timeout) {
  return CeilSeconds(election_timeout * 3 / 2);
}

struct Lessor::Impl : std::enable_shared_from_this<Impl> {
  struct Lease {
    int64_t ttl_s = 0;
    int64_t remaining_ttl_s = 0;
    // A checkpoint was proposed and may not be applied yet.
    bool checkpoint_under_way = false;
    bool was_renewed = false;
    Nanos expiry = kForever;
    // The deadlines of the lease's valid entry in each heap. Entries with other deadlines are outdated.
    Nanos expiry_entry = kForever;
    Nanos checkpoint_entry = kForever;
    std::vector<AttachedKey*> keys;
    size_t key_bytes = 0;  // the sum of their lengths
    // The same keys, from the time on when there were more than kMostUnorderedKeys. Before that it is empty.
    OrderedKeys ordered;

    int64_t recorded_s() const { return remaining_ttl_s > 0 ? remaining_ttl_s : ttl_s; }
  };
  struct Waiter {
    RenewCallback done;
    bool for_checkpoint;  // true: waits until the checkpoint is cleared; false: until the lease is revoked
  };
  using Waiters = std::vector<Waiter>;

  class Binder;

  Impl(Options o, base::Executor& e)
      : options(std::move(o)), executor(e), clock(e.clock(), options.scan_interval) {}

  Nanos Now() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu) { return clock.Now(); }
  // The leases with a deadline up to this time have expired. It never decreases.
  Nanos ExpiredUpTo() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu) {
    return expired_up_to = std::max(expired_up_to,
                                    std::min(clock.Settled(), pauses.empty() ? kForever : *pauses.begin()));
  }

  // Sets the deadlines of a new lease if this member is primary.
  void Schedule(int64_t id, Lease& lease, Nanos now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu) {
    if (!primary) return;
    lease.expiry = now + Seconds(lease.recorded_s());
    PushExpiry(id, lease, lease.expiry);
    PushCheckpoint(id, lease, now, lease.recorded_s());
  }
  void Extend(int64_t id, Lease& lease, Nanos now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu) {
    lease.expiry = now + Seconds(lease.ttl_s);
    lease.was_renewed = true;
    stats.renewed.Add();
    if (lease.expiry < lease.expiry_entry) PushExpiry(id, lease, lease.expiry);
  }
  bool HasCheckpoint(const Lease& lease) const {
    return (lease.remaining_ttl_s > 0 || lease.checkpoint_under_way) && options.on_checkpoint;
  }
  void PushExpiry(int64_t id, Lease& lease, Nanos at) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu) {
    lease.expiry_entry = at;
    expiries.Push(at, id);
  }
  // `recorded_s`: the time that the next leader would give the lease.
  void PushCheckpoint(int64_t id, Lease& lease, Nanos now, int64_t recorded_s)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu) {
    lease.checkpoint_entry = kForever;
    Nanos at = now + options.checkpoint_interval;
    if (options.checkpoints_early && !lease.was_renewed && lease.ttl_s < kMaxSecondsAhead)
      at = std::min(at, lease.expiry - Seconds(std::max<int64_t>(
                                           recorded_s - std::max<int64_t>(lease.ttl_s / 5, 1), 0)));
    if (options.checkpoint_interval <= Nanos(0) || at >= lease.expiry) return;
    lease.checkpoint_entry = at;
    checkpoints.Push(lease.checkpoint_entry, id);
  }

  // Removes outdated entries from the heaps once they are the majority. Otherwise leases with a long TTL that
  // are revoked early would fill the heaps.
  void DropDeadEntries() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
  // Delays deadlines so that no more leases expire per second than the cluster can revoke.
  void Spread() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);

  std::vector<int64_t> TakeExpired(Nanos now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
  std::vector<LeaseCheckpoint> TakeCheckpoints(Nanos now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
  void HandOutMore();
  // The periodic scan of one leadership, and its next run.
  void Arm(uint64_t for_epoch);
  void Scan(uint64_t for_epoch);

  // Removes the key from its lease's list. The last key of the list takes its position.
  void Unlist(const AttachedKey& key) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu) {
    Lease& lease = leases.find(key.second.lease)->second;
    if (!lease.ordered.empty()) lease.ordered.erase(&key);
    std::vector<AttachedKey*>& keys = lease.keys;
    keys[key.second.position] = keys.back();
    keys[key.second.position]->second.position = key.second.position;
    keys.pop_back();
    lease.key_bytes -= key.first.size();
  }
  void Forget(AttachedKeys::iterator key) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu) {
    if (long_lists == 0) return attached.erase(key);
    forgotten.push_back(attached.extract(key));
  }
  std::vector<std::string> SortedWithoutLock(const std::vector<AttachedKey*>& keys);

  // Proposes to clear the lease's checkpoint, on the executor.
  void ClearCheckpointSoon(int64_t id) {
    executor.Post([weak = weak_from_this(), id] {
      auto self = weak.lock();
      if (self && self->StillPrimary()) self->options.on_checkpoint({{id, 0}});
    });
  }
  bool StillPrimary() {
    base::MutexLock lock(mu);
    return primary && !stopped;
  }

  static void Complete(Waiters waiters, const ErrorOr<int64_t>& result) {
    for (Waiter& w : waiters) w.done(result);
  }
  Waiters TakeAllWaiters() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu) {
    Waiters all;
    for (auto& [id, list] : waiting) {
      std::move(list.begin(), list.end(), std::back_inserter(all));
    }
    waiting.clear();
    return all;
  }

  Options options;  // the two callbacks are called on `executor` only
  base::Executor& executor;
  std::unique_ptr<Binder> binder;

  Stats stats;

  base::Mutex mu;
  LeaseClock clock ABSL_GUARDED_BY(mu);
  Nanos expired_up_to ABSL_GUARDED_BY(mu) = Nanos::min();
  bool primary ABSL_GUARDED_BY(mu) = false;
  bool stopped ABSL_GUARDED_BY(mu) = false;
  // Incremented at each change of leadership, which ends the periodic scan of the earlier one.
  uint64_t epoch ABSL_GUARDED_BY(mu) = 0;
  // Revocations of expired leases are pending. No others begin before ExpiredDone, or before
  // revoke_retry_interval has passed: they may have been lost with a leader.
  bool handed_out ABSL_GUARDED_BY(mu) = false;
  Nanos handed_out_at ABSL_GUARDED_BY(mu){0};
  // In a flat map, the empty slots and the second table during growth would take up to three times the memory.
  absl::node_hash_map<int64_t, Lease> leases ABSL_GUARDED_BY(mu);
  AttachedKeys attached ABSL_GUARDED_BY(mu);
  // Lists of keys that are being made without the lock, and the entries that were removed meanwhile: such a
  // list may still read them.
  int long_lists ABSL_GUARDED_BY(mu) = 0;
  std::vector<AttachedKeys::node_type> forgotten ABSL_GUARDED_BY(mu);
  // Sorted, so that every run of a seed answers them in the same order.
  std::map<int64_t, Waiters> waiting ABSL_GUARDED_BY(mu);
  std::multiset<Nanos> pauses ABSL_GUARDED_BY(mu);  // when each began
  Ends resumed ABSL_GUARDED_BY(mu);
  std::vector<int64_t> overdue ABSL_GUARDED_BY(mu);
  DeadlineHeap expiries ABSL_GUARDED_BY(mu);
  DeadlineHeap checkpoints ABSL_GUARDED_BY(mu);
};

void Lessor::Impl::DropDeadEntries() {
  constexpr size_t kSlack = 64;
  if (expiries.size() > 2 * leases.size() + kSlack) {
    std::vector<DeadlineHeap::Entry> live;
    live.reserve(leases.size());
    for (const auto& [id, lease] : leases) live.push_back({lease.expiry_entry, id});
    expiries.Replace(std::move(live));
  }
  if (checkpoints.size() > 2 * leases.size() + kSlack) {
    std::vector<DeadlineHeap::Entry> live;
    for (const auto& [id, lease] : leases) {
      if (lease.checkpoint_entry != kForever) live.push_back({lease.checkpoint_entry, id});
    }
    checkpoints.Replace(std::move(live));
  }
}

void Lessor::Impl::Spread() {
  std::vector<DeadlineHeap::Entry> order;
  order.reserve(leases.size());
  for (const auto& [id, lease] : leases) order.push_back({lease.expiry, id});
  const auto revokes_per_second = static_cast<size_t>(options.revokes_per_second);
  if (order.size() >= revokes_per_second && revokes_per_second > 1) {
    std::sort(order.begin(), order.end(), [](const auto& a, const auto& b) { return b > a; });
    // A quarter of the revocations is left for leases that expire meanwhile.
    const Nanos gap = Nanos(std::chrono::seconds(1)) / static_cast<int64_t>(revokes_per_second * 3 / 4);
    Nanos pace = order.front().at;
    for (DeadlineHeap::Entry& e : order) {
      e.at = pace = std::max(e.at, pace);
      leases.find(e.id)->second.expiry = pace;
      pace += gap;
    }
  }
  for (const DeadlineHeap::Entry& e : order) leases.find(e.id)->second.expiry_entry = e.at;
  expiries.Replace(std::move(order));
}

std::vector<int64_t> Lessor::Impl::TakeExpired(Nanos now) {
  std::vector<int64_t> expired;
  DeadlineHeap::Entry entry;
  if (handed_out && now < handed_out_at + options.revoke_retry_interval) return expired;
  if (KVD_BUGGIFY("lease/scan late")) return expired;
  const int most = KVD_BUGGIFY("lease/expire one") ? 1 : options.max_expired_at_once;
  const Nanos up_to = ExpiredUpTo();
  while (static_cast<int>(expired.size()) < most && expiries.PopDue(up_to, &entry)) {
    const auto it = leases.find(entry.id);
    if (it == leases.end() || it->second.expiry_entry != entry.at) continue;
    if (it->second.expiry > up_to) {  // renewed since
      PushExpiry(entry.id, it->second, it->second.expiry);
      continue;
    }
    KVD_PROBE("lease/expired");
    expired.push_back(entry.id);
    PushExpiry(entry.id, it->second, now + options.revoke_retry_interval);
  }
  handed_out = !expired.empty();
  handed_out_at = now;
  return expired;
}

void Lessor::Impl::HandOutMore() {
  std::vector<int64_t> expired;
  {
    base::MutexLock lock(mu);
    handed_out = false;
    if (stopped || !primary) return;
    expired = TakeExpired(Now());
  }
  if (!expired.empty() && options.on_expired) options.on_expired(std::move(expired));
}

std::vector<LeaseCheckpoint> Lessor::Impl::TakeCheckpoints(Nanos now) {
  std::vector<LeaseCheckpoint> due;
  DeadlineHeap::Entry entry;
  while (static_cast<int>(due.size()) < options.max_checkpoints_per_scan && checkpoints.PopDue(now, &entry)) {
    const auto it = leases.find(entry.id);
    if (it == leases.end() || it->second.checkpoint_entry != entry.at) continue;
    Lease& lease = it->second;
    const int64_t left = CeilSeconds(lease.expiry - now);
    if (left > 0 && left < lease.ttl_s) {
      lease.checkpoint_under_way = true;
      due.push_back({entry.id, left});
    }
    PushCheckpoint(entry.id, lease, now, left);
  }
  return due;
}

void Lessor::Impl::Arm(uint64_t for_epoch) {
  executor.PostAfter(options.scan_interval, [weak = weak_from_this(), for_epoch] {
    if (auto self = weak.lock()) self->Scan(for_epoch);
  });
}

void Lessor::Impl::Scan(uint64_t for_epoch) {
  std::vector<int64_t> expired;
  std::vector<LeaseCheckpoint> due;
  {
    base::MutexLock lock(mu);
    if (stopped || !primary || epoch != for_epoch) return;
    clock.Tick();
    const Nanos now = Now();
    expired = TakeExpired(now);
    due = TakeCheckpoints(now);
  }
  Arm(for_epoch);
  if (!expired.empty() && options.on_expired) options.on_expired(std::move(expired));
  if (!due.empty() && options.on_checkpoint) options.on_checkpoint(std::move(due));
}

// REQUIRES: the caller has counted the list in long_lists.
std::vector<std::string> Lessor::Impl::SortedWithoutLock(const std::vector<AttachedKey*>& keys) {
  std::vector<std::string> sorted = Sorted(keys);
  std::vector<AttachedKeys::node_type> unused;  // freed after the lock
  base::MutexLock lock(mu);
  if (--long_lists == 0) unused.swap(forgotten);
  return sorted;
}

class Lessor::Impl::Binder final : public storage::LeaseBinder {
 public:
  explicit Binder(Lessor& lessor) : lessor_(lessor) {}
  bool Exists(int64_t lease) override { return lessor_.Exists(lease); }
  void Attach(int64_t lease, std::string_view key) override { lessor_.Attach(lease, key); }
  void Detach(std::string_view key) override { lessor_.Detach(key); }

 private:
  Lessor& lessor_;
};

Lessor::Lessor(Options options, base::Executor& executor)
    : impl_(std::make_shared<Impl>(std::move(options), executor)) {
  impl_->binder = std::make_unique<Impl::Binder>(*this);
}

// Waiting renewals get no answer, because their callers may be destroyed already. An orderly stop calls Demote first.
Lessor::~Lessor() {
  Impl::Waiters dropped;
  base::MutexLock lock(impl_->mu);
  impl_->stopped = true;
  dropped = impl_->TakeAllWaiters();
}

storage::LeaseBinder& Lessor::binder() {
  return *impl_->binder;
}

ErrorOr<LeaseRecord> Lessor::Grant(int64_t id, int64_t ttl_s) {
  if (id == 0) return Error::kLeaseNotFound;
  if (ttl_s > kMaxLeaseTtlSeconds) return Error::kLeaseTtlTooLarge;
  base::MutexLock lock(impl_->mu);
  const auto [it, added] = impl_->leases.try_emplace(id);
  if (!added) return Error::kLeaseExists;
  it->second.ttl_s = std::max(ttl_s, impl_->options.min_ttl_s);
  impl_->Schedule(id, it->second, impl_->Now());
  impl_->stats.granted.Add();
  impl_->stats.ttl_seconds.Observe(static_cast<double>(it->second.ttl_s));
  return LeaseRecord{.id = id, .ttl_s = it->second.ttl_s};
}

ErrorOr<std::vector<std::string>> Lessor::Revoke(int64_t id) {
  std::vector<std::string> keys;
  Impl::Waiters waiters;
  {
    base::MutexLock lock(impl_->mu);
    const auto it = impl_->leases.find(id);
    if (it == impl_->leases.end()) return Error::kLeaseNotFound;
    keys = Sorted(it->second.keys);
    for (const AttachedKey* key : it->second.keys) impl_->Forget(impl_->attached.find(key->first));
    impl_->leases.erase(it);
    impl_->stats.revoked.Add();
    if (auto node = impl_->waiting.extract(id)) {
      KVD_PROBE("lease/revocation answers renewals");
      waiters = std::move(node.mapped());
    }
    impl_->DropDeadEntries();
  }
  Impl::Complete(std::move(waiters), Error::kLeaseNotFound);
  return keys;
}

ErrorOr<LeaseRecord> Lessor::Checkpoint(int64_t id, int64_t remaining_ttl_s) {
  Impl::Waiters ready;
  LeaseRecord record;
  {
    base::MutexLock lock(impl_->mu);
    const auto it = impl_->leases.find(id);
    if (it == impl_->leases.end()) return Error::kLeaseNotFound;
    it->second.remaining_ttl_s = remaining_ttl_s;
    // The log holds the entry that clears a checkpoint after the checkpoint itself.
    if (remaining_ttl_s == 0) it->second.checkpoint_under_way = false;
    record = {.id = id, .ttl_s = it->second.ttl_s, .remaining_ttl_s = remaining_ttl_s};
    const auto waiting = impl_->waiting.find(id);
    if (remaining_ttl_s == 0 && waiting != impl_->waiting.end()) {
      Impl::Waiters& all = waiting->second;
      const auto first =
          std::stable_partition(all.begin(), all.end(), [](const auto& w) { return !w.for_checkpoint; });
      std::move(first, all.end(), std::back_inserter(ready));
      all.erase(first, all.end());
      if (all.empty()) impl_->waiting.erase(waiting);
    }
  }
  Impl::Complete(std::move(ready), record.ttl_s);
  return record;
}

void Lessor::Attach(int64_t id, std::string_view key) {
  base::MutexLock lock(impl_->mu);
  const auto it = impl_->leases.find(id);
  if (it == impl_->leases.end()) return;
  const auto [entry, added] = impl_->attached.try_emplace(key, Attachment{id, 0});
  if (!added) {
    if (entry->second.lease == id) return;
    impl_->Unlist(*entry);
  }
  Impl::Lease& lease = it->second;
  entry->second = {id, lease.keys.size()};
  lease.keys.push_back(&*entry);
  lease.key_bytes += key.size();
  if (!lease.ordered.empty()) {
    lease.ordered.insert(&*entry);
  } else if (lease.keys.size() > kMostUnorderedKeys) {
    lease.ordered.insert(lease.keys.begin(), lease.keys.end());
  }
}

void Lessor::Detach(std::string_view key) {
  base::MutexLock lock(impl_->mu);
  const auto it = impl_->attached.find(key);
  if (it == impl_->attached.end()) return;
  impl_->Unlist(*it);
  impl_->Forget(it);
}

void Lessor::Recover(const LeaseRecord& record) {
  base::MutexLock lock(impl_->mu);
  Impl::Lease& lease = impl_->leases[record.id];
  lease.ttl_s = std::max(record.ttl_s, impl_->options.min_ttl_s);
  lease.remaining_ttl_s = record.remaining_ttl_s;
  impl_->Schedule(record.id, lease, impl_->Now());
}

void Lessor::Clear() {
  Impl::Waiters waiters;
  {
    base::MutexLock lock(impl_->mu);
    impl_->primary = false;
    ++impl_->epoch;
    impl_->leases.clear();
    if (impl_->long_lists > 0) {
      for (auto it = impl_->attached.begin(); it != impl_->attached.end();) impl_->Forget(it++);
    }
    impl_->attached.clear();
    impl_->expiries.Clear();
    impl_->checkpoints.Clear();
    waiters = impl_->TakeAllWaiters();
  }
  Impl::Complete(std::move(waiters), Error::kNotLeader);
}

void Lessor::Promote(Nanos extend) {
  uint64_t epoch;
  {
    base::MutexLock lock(impl_->mu);
    impl_->clock.Start();
    const Nanos now = impl_->Now();
    impl_->primary = true;
    impl_->handed_out = false;
    epoch = ++impl_->epoch;
    impl_->checkpoints.Clear();
    for (auto& [id, lease] : impl_->leases) {
      lease.expiry = now + extend + Seconds(lease.recorded_s());
      if (KVD_MUTANT("lease_early_on_new_leader")) lease.expiry = now + extend;
      impl_->PushCheckpoint(id, lease, now, lease.recorded_s());
    }
    const Nanos wall = impl_->executor.clock().Wall();
    for (const auto& [id, end] : std::exchange(impl_->resumed, {})) {
      const auto it = impl_->leases.find(id);
      if (it == impl_->leases.end()) continue;
      it->second.expiry = std::clamp(now + (end - wall), now, it->second.expiry);
      impl_->PushCheckpoint(id, it->second, now, it->second.recorded_s());
      if (end <= wall) impl_->overdue.push_back(id);
    }
    impl_->Spread();
  }
  impl_->Arm(epoch);
  if (HasOverdue()) ExpiredDone();
}

void Lessor::Demote() {
  Impl::Waiters waiters;
  {
    base::MutexLock lock(impl_->mu);
    impl_->primary = false;
    ++impl_->epoch;
    for (auto& [id, lease] : impl_->leases) {
      lease.expiry = lease.expiry_entry = lease.checkpoint_entry = kForever;
    }
    impl_->expiries.Clear();
    impl_->checkpoints.Clear();
    waiters = impl_->TakeAllWaiters();
  }
  Impl::Complete(std::move(waiters), Error::kNotLeader);
}

Lessor::Ends Lessor::Resign() {
  Ends ends;
  {
    base::MutexLock lock(impl_->mu);
    if (!std::exchange(impl_->primary, false)) return ends;
    const Nanos offset = impl_->executor.clock().Wall() - impl_->Now();
    for (const auto& [id, lease] : impl_->leases) ends.emplace_back(id, lease.expiry + offset);
  }
  Demote();
  return ends;
}

void Lessor::Resume(Ends ends) {
  base::MutexLock lock(impl_->mu);
  impl_->resumed = std::move(ends);
}

bool Lessor::HasOverdue() const {
  base::MutexLock lock(impl_->mu);
  while (!impl_->overdue.empty() && !impl_->leases.contains(impl_->overdue.back())) impl_->overdue.pop_back();
  return !impl_->overdue.empty();
}

void Lessor::ExpiredDone() {
  impl_->executor.Post([weak = impl_->weak_from_this()] {
    if (auto self = weak.lock()) self->HandOutMore();
  });
}

Nanos Lessor::PauseExpiry(const std::vector<int64_t>& renewing) {
  base::MutexLock lock(impl_->mu);
  const Nanos up_to = impl_->ExpiredUpTo();
  const Nanos now = impl_->Now();
  for (const int64_t id : renewing) {
    const auto it = impl_->leases.find(id);
    if (it != impl_->leases.end() && it->second.expiry > up_to) {
      it->second.expiry = std::max(it->second.expiry, now + Nanos(1));
    }
  }
  return *impl_->pauses.insert(now);
}

void Lessor::ResumeExpiry(Nanos paused_at) {
  base::MutexLock lock(impl_->mu);
  impl_->pauses.erase(impl_->pauses.find(paused_at));
}

bool Lessor::IsPrimary() const {
  base::MutexLock lock(impl_->mu);
  return impl_->primary;
}

void Lessor::Renew(int64_t id, RenewCallback done) {
  ErrorOr<int64_t> result = Error::kNotLeader;
  {
    base::MutexLock lock(impl_->mu);
    if (impl_->primary) {
      const auto it = impl_->leases.find(id);
      const Nanos now = impl_->Now();
      if (it == impl_->leases.end()) {
        result = Error::kLeaseNotFound;
      } else if (it->second.expiry <= impl_->ExpiredUpTo() && !KVD_MUTANT("expired_lease_revived")) {
        KVD_PROBE("lease/renewal waits for the revocation");
        impl_->waiting[id].push_back({std::move(done), /*for_checkpoint=*/false});
        return;
      } else {
        Impl::Lease& lease = it->second;
        impl_->Extend(id, lease, now);
        if (impl_->HasCheckpoint(lease)) {
          // The next leader would let the lease end at its old checkpoint, also at one that is not applied
          // yet. So the answer waits until the log has cleared the checkpoint.
          KVD_PROBE("lease/renewal waits for the checkpoint");
          impl_->waiting[id].push_back({std::move(done), /*for_checkpoint=*/true});
          impl_->ClearCheckpointSoon(id);
          return;
        }
        result = lease.ttl_s;
      }
    }
  }
  done(result);
}

std::vector<int64_t> Lessor::RenewAtOnce(const std::vector<int64_t>& ids) {
  std::vector<int64_t> ttls;
  ttls.reserve(ids.size());
  base::MutexLock lock(impl_->mu);
  if (!impl_->primary) return ttls;
  const Nanos up_to = impl_->ExpiredUpTo();
  const Nanos now = impl_->Now();
  for (const int64_t id : ids) {
    const auto it = impl_->leases.find(id);
    if (it == impl_->leases.end()) {
      ttls.push_back(0);
      continue;
    }
    Impl::Lease& lease = it->second;
    if (lease.expiry <= up_to || impl_->HasCheckpoint(lease)) break;
    impl_->Extend(id, lease, now);
    ttls.push_back(lease.ttl_s);
  }
  return ttls;
}

const Lessor::Stats& Lessor::stats() const {
  return impl_->stats;
}

size_t Lessor::waiting_renewals() const {
  base::MutexLock lock(impl_->mu);
  size_t n = 0;
  for (const auto& [id, list] : impl_->waiting) n += list.size();
  return n;
}

bool Lessor::Exists(int64_t id) const {
  base::MutexLock lock(impl_->mu);
  return impl_->leases.contains(id);
}

ErrorOr<Lessor::Info> Lessor::TimeToLive(int64_t id, bool with_keys) const {
  Info info;
  std::vector<AttachedKey*> many;
  {
    base::MutexLock lock(impl_->mu);
    const auto it = impl_->leases.find(id);
    if (it == impl_->leases.end()) return Error::kLeaseNotFound;
    const Impl::Lease& lease = it->second;
    info = {.id = id, .granted_ttl_s = lease.ttl_s, .remaining_ttl_s = lease.ttl_s};
    if (impl_->primary) {
      const auto left = std::chrono::duration_cast<std::chrono::seconds>(lease.expiry - impl_->Now());
      info.remaining_ttl_s = std::max<int64_t>(left.count(), 0);
    }
    if (with_keys && lease.keys.size() <= kKeysUnderLock) {
      info.keys = Sorted(lease.keys);
    } else if (with_keys) {
      many = lease.keys;
      ++impl_->long_lists;
    }
  }
  if (!many.empty()) info.keys = impl_->SortedWithoutLock(many);
  return info;
}

size_t Lessor::KeyListBytes(int64_t id) const {
  base::MutexLock lock(impl_->mu);
  const auto it = impl_->leases.find(id);
  if (it == impl_->leases.end()) return 0;
  return it->second.keys.size() * sizeof(std::string) + it->second.key_bytes;
}

std::vector<int64_t> Lessor::Leases() const {
  std::vector<std::pair<Nanos, int64_t>> order;
  {
    base::MutexLock lock(impl_->mu);
    order.reserve(impl_->leases.size());
    for (const auto& [id, lease] : impl_->leases) order.emplace_back(lease.expiry, id);
  }
  std::sort(order.begin(), order.end());
  std::vector<int64_t> ids;
  ids.reserve(order.size());
  for (const auto& [expiry, id] : order) ids.push_back(id);
  return ids;
}

bool Lessor::AllKeys(int64_t id, Holds holds) const {
  base::MutexLock lock(impl_->mu);
  const auto it = impl_->leases.find(id);
  if (it == impl_->leases.end()) return true;
  const OrderedKeys& ordered = it->second.ordered;
  for (auto key = ordered.begin(); key != ordered.end();) {
    const std::optional<base::KeyInterval> interval = holds((*key)->first);
    if (!interval) return false;
    if (interval->is_open()) return true;
    key = ordered.lower_bound(interval->end());
  }
  if (!ordered.empty()) return true;
  std::optional<base::KeyInterval> interval;
  return std::all_of(it->second.keys.begin(), it->second.keys.end(), [&](const AttachedKey* key) {
    if (!interval || !interval->Contains(key->first)) interval = holds(key->first);
    return interval.has_value();
  });
}

size_t Lessor::size() const {
  base::MutexLock lock(impl_->mu);
  return impl_->leases.size();
}

}  // namespace kvd::server
