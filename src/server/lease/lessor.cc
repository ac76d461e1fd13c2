#include "server/lease/lessor.h"

#include <algorithm>
#include <deque>
#include <functional>
#include <iterator>
#include <map>
#include <set>
#include <utility>

#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "absl/container/node_hash_map.h"
#include "base/executor.h"
#include "base/mutant.h"
#include "base/mutex.h"
#include "base/sites.h"
#include "server/lease/deadline_heap.h"
#include "server/lease/lease_clock.h"
#include "server/lease/lease_counter.h"
#include "server/lease/lease_recorder.h"
#include "storage/event.h"

namespace kvd::server {
namespace {

using base::Nanos;
using CountKind = LeaseCounter::Count::Kind;

constexpr Nanos kForever = Nanos::max();
// Deadlines are at most 100 years ahead: kMaxLeaseTtlSeconds in nanoseconds would not fit 64 bits.
constexpr int64_t kMaxSecondsAhead = int64_t{100} * 365 * 24 * 3600;
// Lists of no more keys are copied under the lock, which takes less than a tenth of a millisecond.
constexpr size_t kKeysUnderLock = 1024;
// A lease with more keys also has a sorted set of them. Without the set, it takes less time to attach a key. The
// leases of Kubernetes' events are smaller.
constexpr size_t kMostUnorderedKeys = 1024;

// A member that has missed more of the time, in a pause or without its leader, asks the leader for a reading.
constexpr Nanos kMostMissedTime = std::chrono::seconds(1);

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
    int64_t remaining_ttl_s = 0;  // etcd's checkpoint
    LeaseCounter::Count count;
    LeaseRecorder::Lease record;  // on the primary
    Nanos expiry = kForever;
    // The deadlines of the lease's valid entry in each heap. Entries with other deadlines are outdated.
    Nanos expiry_entry = kForever;
    Nanos silence_entry = kForever;
    std::vector<AttachedKey*> keys;
    size_t key_bytes = 0;  // the sum of their lengths
    // The same keys, from the time on when there were more than kMostUnorderedKeys. Before that it is empty.
    OrderedKeys ordered;

    int64_t recorded_s() const { return remaining_ttl_s > 0 ? remaining_ttl_s : ttl_s; }
  };
  // The callbacks that end when this member stops leading.
  struct Waiters {
    // For the revocation of a lease. Sorted, so that every run of a seed answers them in the same order.
    std::map<int64_t, std::vector<RenewCallback>> renewals;
    std::deque<std::pair<std::vector<int64_t>, Logged>> to_log;  // the calls of LogRenewals
    std::map<uint64_t, std::vector<Logged>> entries;             // by the number of the entry

    void Fail() {
      for (auto& [id, list] : renewals) {
        for (RenewCallback& done : list) done(Error::kNotLeader);
      }
      for (auto& [number, list] : entries) {
        for (Logged& done : list) done(false);
      }
      for (auto& [ids, done] : to_log) done(false);
    }
  };

  class Binder;

  Impl(Options o, base::Executor& e)
      : options(std::move(o)), executor(e), clock(e.clock(), options.scan_interval) {}

  Nanos Now() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu) { return clock.Now(); }
  // The leases with a deadline up to this time have expired. It never decreases.
  Nanos ExpiredUpTo() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu) {
    return expired_up_to = std::max(expired_up_to,
                                    std::min(clock.Settled(), pauses.empty() ? kForever : *pauses.begin()));
  }

  Nanos Real() const { return executor.clock().Monotonic(); }
  bool primary() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu) { return term != 0; }
  Lease* Find(int64_t id) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu) {
    const auto it = leases.find(id);
    return it == leases.end() ? nullptr : &it->second;
  }
  // Whether any member may count the time of a lease.
  bool HasCountedLeases() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu) {
    return std::ranges::any_of(leases, [](const auto& lease) {
      return !IsReservedLease(lease.first) && lease.second.count.kind != CountKind::kRenewed;
    });
  }
  static LeaseRecord RecordOf(int64_t id, const Lease& lease) {
    return {id, lease.ttl_s, lease.remaining_ttl_s,
            lease.count.kind == CountKind::kLogClock ? std::optional(lease.count.end) : std::nullopt};
  }

  void Extend(int64_t id, Lease& lease, Nanos now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu) {
    lease.record.end = lease.expiry = now + Seconds(lease.ttl_s);
    stats.renewed.Add();
    if (lease.expiry < lease.expiry_entry) PushExpiry(id, lease, lease.expiry);
  }
  void PushExpiry(int64_t id, Lease& lease, Nanos at) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu) {
    lease.expiry_entry = at;
    expiries.Push(at, id);
  }
  // When a closed lease is opened, unless it is renewed before.
  Nanos SilentAt(const Lease& lease) const {
    const Nanos ttl = Seconds(lease.ttl_s);
    const Nanos silence = LeaseRecorder::SilenceOf(ttl);
    return lease.record.end - ttl +
           (HasCheckpoints(lease) ? std::min(silence, options.checkpoint_interval) : silence);
  }
  void PushSilence(int64_t id, Lease& lease) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu) {
    lease.silence_entry = SilentAt(lease);
    silences.Push(lease.silence_entry, id);
  }
  bool HasCheckpoints(const Lease& lease) const {
    return options.checkpoint_interval > Nanos(0) && Seconds(lease.ttl_s) > options.checkpoint_interval;
  }
  void OpenAndQueue(int64_t id, Lease& lease, Nanos now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu) {
    recorder->Open(lease.record, lease.ttl_s, now);
    recorder->Queue(id, lease.record);
  }
  // Sorted, so that every run of a seed writes the same entries.
  std::vector<int64_t> SortedIds() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu) {
    std::vector<int64_t> ids;
    ids.reserve(leases.size());
    for (const auto& [id, lease] : leases) ids.push_back(id);
    std::ranges::sort(ids);
    return ids;
  }
  void QueueAll() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu) {
    for (const int64_t id : SortedIds()) recorder->Queue(id, Find(id)->record);
    recorder->Hurry();
  }

  // Gives a lease its deadlines on a new primary. `resumed_end`: as in Resume.
  void TakeOver(int64_t id, Lease& lease, Nanos now, Nanos extend, std::optional<Nanos> resumed_end)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
  // Returns the callbacks that must fail.
  Waiters StepDown() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
  // Starts or stops the clock and the scans, after `term` or `follows` has changed.
  void UpdateClock() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);

  // Removes outdated entries from the heaps once they are the majority. Otherwise leases with a long TTL that
  // are revoked early would fill the heaps.
  void DropDeadEntries() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
  // Delays deadlines so that no more leases expire per second than the cluster can revoke.
  void Spread() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);

  std::vector<int64_t> TakeExpired(Nanos now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
  void OpenSilent(Nanos now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
  void HandOutExpired(bool earlier_are_done);
  // The periodic scan of one run of the clock, and the next one.
  void Arm(uint64_t for_run);
  void Scan(uint64_t for_run);

  // These run on the executor, which keeps the entries in order.
  void WriteTime();
  void WriteRenewals();
  void WriteWish();
  // `on_end` runs with the lock, if this member still leads in the term.
  void Write(uint64_t in_term, uint64_t number, LeaseEntry entry,
             void (Impl::*on_end)(uint64_t number, const LeaseEntry&, bool ok));
  void OnTimeWritten(uint64_t number, const LeaseEntry& entry, bool ok) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
  void OnRenewalsWritten(uint64_t number, const LeaseEntry& entry, bool ok) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
  template <typename Task>
  void Post(Task task) {
    executor.Post([weak = weak_from_this(), task = std::move(task)]() mutable {
      if (auto self = weak.lock()) std::invoke(task, *self);
    });
  }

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

  Options options;  // the two callbacks are called on `executor` only
  base::Executor& executor;
  std::unique_ptr<Binder> binder;

  Stats stats;

  base::Mutex mu;
  LeaseClock clock ABSL_GUARDED_BY(mu);
  Nanos expired_up_to ABSL_GUARDED_BY(mu) = Nanos::min();
  uint64_t term ABSL_GUARDED_BY(mu) = 0;  // in which this member is primary; 0: it is not
  bool follows ABSL_GUARDED_BY(mu) = false;
  bool stopped ABSL_GUARDED_BY(mu) = false;
  // Incremented at each change of leadership, which ends the periodic scan of the earlier one.
  uint64_t run ABSL_GUARDED_BY(mu) = 0;
  LeaseCounter counter ABSL_GUARDED_BY(mu);
  // How far the real time was ahead of `clock` at the log's last reading.
  Nanos missed_at_reading ABSL_GUARDED_BY(mu){0};
  bool lacks_ends ABSL_GUARDED_BY(mu) = false;                // the loaded leases had no valid clock
  std::optional<LeaseRecorder> recorder ABSL_GUARDED_BY(mu);  // on the primary
  Nanos checkpoints_at ABSL_GUARDED_BY(mu){0};                // when etcd's checkpoints were last queued
  std::vector<Logged> awaits_time ABSL_GUARDED_BY(mu);        // the calls of RecordTime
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
  Waiters waiting ABSL_GUARDED_BY(mu);
  std::multiset<Nanos> pauses ABSL_GUARDED_BY(mu);  // when each began
  Ends resumed ABSL_GUARDED_BY(mu);
  std::vector<int64_t> overdue ABSL_GUARDED_BY(mu);
  DeadlineHeap expiries ABSL_GUARDED_BY(mu);
  DeadlineHeap silences ABSL_GUARDED_BY(mu);  // of the closed leases
};

void Lessor::Impl::DropDeadEntries() {
  constexpr size_t kSlack = 64;
  if (expiries.size() > 2 * leases.size() + kSlack) {
    std::vector<DeadlineHeap::Entry> live;
    live.reserve(leases.size());
    for (const auto& [id, lease] : leases) live.push_back({lease.expiry_entry, id});
    expiries.Replace(std::move(live));
  }
  if (silences.size() > 2 * leases.size() + kSlack) {
    std::vector<DeadlineHeap::Entry> live;
    for (const auto& [id, lease] : leases) {
      if (lease.silence_entry != kForever) live.push_back({lease.silence_entry, id});
    }
    silences.Replace(std::move(live));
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

void Lessor::Impl::HandOutExpired(bool earlier_are_done) {
  std::vector<int64_t> expired;
  uint64_t in_term = 0;
  {
    base::MutexLock lock(mu);
    if (earlier_are_done) handed_out = false;
    if (stopped || !primary()) return;
    in_term = term;
    expired = TakeExpired(Now());
  }
  if (!expired.empty() && options.on_expired) options.on_expired(in_term, std::move(expired));
}

void Lessor::Impl::OpenSilent(Nanos now) {
  const Nanos up_to = ExpiredUpTo();
  for (DeadlineHeap::Entry entry; silences.PopDue(up_to, &entry);) {
    Lease* const lease = Find(entry.id);
    if (lease == nullptr || lease->silence_entry != entry.at) continue;
    lease->silence_entry = kForever;
    if (SilentAt(*lease) > up_to) {  // renewed since
      PushSilence(entry.id, *lease);
    } else if (lease->expiry > up_to) {
      KVD_PROBE("lease/counted after a silence");
      OpenAndQueue(entry.id, *lease, now);
      recorder->Hurry();
    }
  }
}

void Lessor::Impl::UpdateClock() {
  ++run;
  if (!primary() && !follows) return clock.Stop();
  clock.Start();
  Arm(run);
}

void Lessor::Impl::Arm(uint64_t for_run) {
  executor.PostAfter(options.scan_interval, [weak = weak_from_this(), for_run] {
    if (auto self = weak.lock()) self->Scan(for_run);
  });
}

void Lessor::Impl::Scan(uint64_t for_run) {
  bool has_missed_time = false;
  {
    base::MutexLock lock(mu);
    if (stopped || run != for_run) return;
    clock.Tick();
    const Nanos now = Now();
    if (primary()) {
      OpenSilent(now);
      if (options.checkpoint_interval > Nanos(0) && now - checkpoints_at >= options.checkpoint_interval) {
        checkpoints_at = now;
        QueueAll();
      }
    } else if (const Nanos missed = Real() - now; missed - missed_at_reading > kMostMissedTime) {
      missed_at_reading = missed;
      has_missed_time = counter.stored().time.clock_term != 0;
    }
  }
  Arm(for_run);
  HandOutExpired(/*earlier_are_done=*/false);
  has_missed_time ? WriteWish() : WriteTime();
}

void Lessor::Impl::WriteTime() {
  LeaseEntry entry;
  uint64_t in_term = 0;
  uint64_t number = 0;
  {
    base::MutexLock lock(mu);
    if (stopped || !primary()) return;
    const Nanos settled = ExpiredUpTo();
    // A short queue lets the last entry before a stop have all of it.
    const bool is_due = recorder->IsDue(settled, Real()) || recorder->queued() >= options.max_entry_items;
    if (!is_due && awaits_time.empty()) return;
    entry = recorder->NextEntry(settled, Real());
    in_term = term;
    number = recorder->entries();
    if (!awaits_time.empty()) waiting.entries[number] = std::exchange(awaits_time, {});
    while (entry.items.size() < options.max_entry_items && recorder->queued() > 0) {
      const int64_t id = recorder->TakeQueued();
      Lease* const lease = Find(id);
      if (lease == nullptr || !std::exchange(lease->record.is_queued, false)) continue;
      lease->record.listed_in = number;
      const int64_t left_s = std::max<int64_t>(CeilSeconds(lease->record.end - settled), 1);
      entry.items.push_back({.id = id,
                             .remaining_ttl_s = HasCheckpoints(*lease) && left_s < lease->ttl_s ? left_s : 0,
                             .end = recorder->OnLogClock(lease->record.end)});
    }
    if (recorder->queued() > 0) recorder->Hurry();
  }
  Write(in_term, number, std::move(entry), &Impl::OnTimeWritten);
}

void Lessor::Impl::OnTimeWritten(uint64_t /*number*/, const LeaseEntry& entry, bool ok) {
  if (ok) {
    if (recorder->queued() > 0) Post(&Impl::WriteTime);
    return;
  }
  for (const LeaseEntry::Item& item : entry.items) {
    if (Lease* const lease = Find(item.id)) recorder->Queue(item.id, lease->record);
  }
  recorder->Hurry();
}

void Lessor::Impl::WriteRenewals() {
  LeaseEntry entry{.promises = true};
  uint64_t in_term = 0;
  uint64_t number = 0;
  {
    base::MutexLock lock(mu);
    if (stopped || waiting.to_log.empty()) return;
    in_term = term;
    number = recorder->NextNumber();
    for (; !waiting.to_log.empty(); waiting.to_log.pop_front()) {
      auto& [ids, done] = waiting.to_log.front();
      if (!entry.items.empty() && entry.items.size() + ids.size() > options.max_entry_items) break;
      for (const int64_t id : ids) entry.items.push_back({.id = id});
      waiting.entries[number].push_back(std::move(done));
    }
  }
  Write(in_term, number, std::move(entry), &Impl::OnRenewalsWritten);
}

void Lessor::Impl::OnRenewalsWritten(uint64_t number, const LeaseEntry& entry, bool ok) {
  if (!ok) return;
  // kvd 0.8 stops at a lease that was revoked meanwhile, and keeps the stored ends of those behind it. They would
  // count again after that member's upgrade, so another entry repeats these renewals.
  bool is_cut_short = false;
  std::vector<int64_t> repeated;
  for (const LeaseEntry::Item& item : entry.items) {
    Lease* const lease = Find(item.id);
    is_cut_short |= lease == nullptr || lease->count.kind == CountKind::kOwnClock;
    // A later entry with the lease's end makes the other members count again. So does a new grant of the ID.
    if (lease == nullptr || lease->record.listed_in > number) continue;
    if (lease->count.kind != CountKind::kRenewed) continue;
    if (is_cut_short) repeated.push_back(item.id);
    if (!lease->record.is_open()) continue;
    recorder->Close(lease->record);
    PushSilence(item.id, *lease);
  }
  if (repeated.empty()) return;
  waiting.to_log.emplace_back(std::move(repeated), [](bool) {});
  Post(&Impl::WriteRenewals);
}

void Lessor::Impl::Write(uint64_t in_term, uint64_t number, LeaseEntry entry,
                         void (Impl::*on_end)(uint64_t, const LeaseEntry&, bool)) {
  const auto written = std::make_shared<const LeaseEntry>(std::move(entry));
  options.on_entry(in_term, *written, [weak = weak_from_this(), in_term, number, written, on_end](bool ok) {
    const std::shared_ptr<Impl> self = weak.lock();
    if (self == nullptr) return;
    std::vector<Logged> ended;
    {
      base::MutexLock lock(self->mu);
      if (self->stopped || self->term != in_term) return;
      std::invoke(on_end, *self, number, *written, ok);
      if (auto node = self->waiting.entries.extract(number)) ended = std::move(node.mapped());
    }
    for (Logged& done : ended) done(ok);
  });
}

void Lessor::Impl::WriteWish() {
  LeaseEntry entry;
  {
    base::MutexLock lock(mu);
    entry.wish = std::exchange(lacks_ends, false) ? LeaseEntry::Wish::kAllEnds : LeaseEntry::Wish::kTime;
    if (stopped || primary() || !HasCountedLeases()) return;
  }
  KVD_PROBE("lease/member asks for the time");
  options.on_entry(0, entry, [](bool) {});
}

void Lessor::Impl::TakeOver(int64_t id, Lease& lease, Nanos now, Nanos extend,
                            std::optional<Nanos> resumed_end) {
  std::optional<Nanos> counted = counter.EndOf(lease.count);
  if (KVD_MUTANT("lease_restarts_on_new_leader")) counted.reset();
  lease.record = {.end = counted.value_or(now + Seconds(lease.recorded_s()))};
  if (KVD_MUTANT("lease_early_on_new_leader")) lease.record.end = now;
  // Clients get time to find the new leader. They have had it if the leader before has found the lease overdue too.
  lease.expiry =
      extend + (counter.WasOverdue(lease.count, extend) ? lease.record.end : std::max(lease.record.end, now));
  bool is_in_log = counted && lease.count.kind == CountKind::kLogClock;
  if (resumed_end) {
    lease.expiry = std::min(std::max(*resumed_end, now), lease.expiry);
    is_in_log = is_in_log && lease.record.end - lease.expiry < LeaseRecorder::IntervalOf(lease.ttl_s);
    lease.record.end = std::min(lease.record.end, lease.expiry);
  }
  if (IsReservedLease(id)) return;
  // The last leader would have opened a lease that its client has abandoned, unless its term was too short for that.
  const Nanos needed = LeaseRecorder::SilenceOf(Seconds(lease.ttl_s)) + 2 * (extend + options.scan_interval);
  if (lease.count.kind == CountKind::kRenewed && counter.last_term_length() >= needed)
    return PushSilence(id, lease);
  recorder->Open(lease.record, lease.ttl_s, now);
  if (!is_in_log) recorder->Queue(id, lease.record);
}

Lessor::Impl::Waiters Lessor::Impl::StepDown() {
  if (!primary()) return {};
  term = 0;
  recorder.reset();
  UpdateClock();
  for (auto& [id, lease] : leases) {
    lease.expiry = lease.expiry_entry = lease.silence_entry = kForever;
    lease.record = {};
  }
  expiries.Clear();
  silences.Clear();
  waiting.entries[0] = std::exchange(awaits_time, {});
  return std::exchange(waiting, {});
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
  dropped = std::exchange(impl_->waiting, {});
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
  Impl::Lease& lease = it->second;
  lease.ttl_s = std::max(ttl_s, impl_->options.min_ttl_s);
  const Nanos now = impl_->Now();
  const Nanos end = now + Seconds(lease.ttl_s);
  if (!IsReservedLease(id)) lease.count = impl_->counter.OfGrant(end);
  if (impl_->primary()) {
    lease.record.end = lease.expiry = end;
    impl_->PushExpiry(id, lease, end);
    if (!IsReservedLease(id)) {
      // The first lease of a term needs the promise.
      if (impl_->recorder->entries() == 0 && !impl_->recorder->has_open_leases())
        impl_->Post(&Impl::WriteTime);
      impl_->OpenAndQueue(id, lease, now);
    }
  }
  impl_->stats.granted.Add();
  impl_->stats.ttl_seconds.Observe(static_cast<double>(lease.ttl_s));
  return Impl::RecordOf(id, lease);
}

ErrorOr<std::vector<std::string>> Lessor::Revoke(int64_t id) {
  std::vector<std::string> keys;
  std::vector<RenewCallback> waiters;
  {
    base::MutexLock lock(impl_->mu);
    const auto it = impl_->leases.find(id);
    if (it == impl_->leases.end()) return Error::kLeaseNotFound;
    keys = Sorted(it->second.keys);
    for (const AttachedKey* key : it->second.keys) impl_->Forget(impl_->attached.find(key->first));
    if (impl_->primary()) impl_->recorder->Close(it->second.record);
    impl_->leases.erase(it);
    impl_->stats.revoked.Add();
    if (auto node = impl_->waiting.renewals.extract(id)) {
      KVD_PROBE("lease/revocation answers renewals");
      waiters = std::move(node.mapped());
    }
    impl_->DropDeadEntries();
  }
  for (RenewCallback& done : waiters) done(Error::kLeaseNotFound);
  return keys;
}

Lessor::Changes Lessor::Apply(const LeaseEntry& entry) {
  Changes changes;
  base::MutexLock lock(impl_->mu);
  LeaseCounter& counter = impl_->counter;
  if (entry.time.clock_term != 0) {
    const Nanos now = impl_->Now();
    impl_->missed_at_reading = impl_->Real() - now;
    // The ends on another clock leave the store too, so that no later start takes them for valid.
    for (const int64_t id : counter.SetTime(entry.time, now) ? std::vector<int64_t>() : impl_->SortedIds()) {
      Impl::Lease& lease = *impl_->Find(id);
      if (lease.count.kind != CountKind::kLogClock) continue;
      lease.count = {};
      changes.records.push_back(Impl::RecordOf(id, lease));
    }
  }
  for (const LeaseEntry::Item& item : entry.items) {
    Impl::Lease* const lease = impl_->Find(item.id);
    if (lease == nullptr) continue;
    lease->remaining_ttl_s = item.remaining_ttl_s;
    if (item.end && entry.time.clock_term != 0) {
      lease->count = counter.OfLoggedEnd(*item.end);
      // The end is that of an earlier lease with this ID. The right one is in the queue.
      if (impl_->primary() && lease->record.listed_in == 0) {
        impl_->recorder->Hurry();
        impl_->Post(&Impl::WriteTime);
      }
    } else {
      lease->count = {.kind = item.remaining_ttl_s == 0 ? CountKind::kRenewed : CountKind::kUnknown};
    }
    changes.records.push_back(Impl::RecordOf(item.id, *lease));
  }
  if (entry.promises) {
    counter.Promise();
    changes.clock = counter.stored();
  }
  if (entry.wish != LeaseEntry::Wish::kNothing && impl_->primary()) {
    entry.wish == LeaseEntry::Wish::kAllEnds ? impl_->QueueAll() : impl_->recorder->Hurry();
    impl_->Post(&Impl::WriteTime);
  }
  return changes;
}

void Lessor::BeginTerm(uint64_t term) {
  base::MutexLock lock(impl_->mu);
  impl_->counter.BeginTerm(term, impl_->Now());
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
  lease.count = record.end ? impl_->counter.OfLoggedEnd(*record.end) : LeaseCounter::Count();
}

void Lessor::RecoverClock(const std::optional<StoredLeaseClock>& stored, uint64_t applied_term) {
  base::MutexLock lock(impl_->mu);
  impl_->counter.Recover(stored, applied_term, impl_->Now());
  impl_->lacks_ends = impl_->counter.stored().time.clock_term == 0;
}

void Lessor::AskForTime() {
  impl_->Post(&Impl::WriteWish);
}

void Lessor::Clear() {
  Impl::Waiters waiters;
  {
    base::MutexLock lock(impl_->mu);
    waiters = impl_->StepDown();
    impl_->leases.clear();
    if (impl_->long_lists > 0) {
      for (auto it = impl_->attached.begin(); it != impl_->attached.end();) impl_->Forget(it++);
    }
    impl_->attached.clear();
  }
  waiters.Fail();
}

void Lessor::Follow(bool has_leader) {
  base::MutexLock lock(impl_->mu);
  if (std::exchange(impl_->follows, has_leader) != has_leader && !impl_->primary()) impl_->UpdateClock();
}

void Lessor::OnElected(uint64_t term) {
  impl_->Post([term](Impl& impl) {
    {
      base::MutexLock lock(impl.mu);
      if (impl.stopped || impl.primary() || !impl.HasCountedLeases()) return;
    }
    impl.options.on_entry(term, {.promises = true}, [](bool) {});
  });
}

void Lessor::Promote(uint64_t term, Nanos extend) {
  Demote();
  {
    base::MutexLock lock(impl_->mu);
    impl_->term = term;
    impl_->UpdateClock();
    const Nanos now = impl_->Now();
    const LogTime time = impl_->counter.TimeAt(now);
    impl_->recorder.emplace(time.clock_term != 0 ? time : LogTime{.clock_term = term}, now);
    impl_->checkpoints_at = now;
    const Nanos wall = impl_->executor.clock().Wall();
    const Ends resumed = std::exchange(impl_->resumed, {});
    const absl::flat_hash_map<int64_t, Nanos> ends(resumed.begin(), resumed.end());
    for (const int64_t id : impl_->SortedIds()) {
      const auto end = ends.find(id);
      if (end != ends.end() && end->second <= wall) impl_->overdue.push_back(id);
      impl_->TakeOver(id, *impl_->Find(id), now, extend,
                      end == ends.end() ? std::nullopt : std::optional(now + (end->second - wall)));
    }
    impl_->Spread();
  }
  impl_->Post(&Impl::WriteTime);
  ExpiredDone();
}

void Lessor::ForgetCounts() {
  base::MutexLock lock(impl_->mu);
  impl_->counter.Forget();
  // The members that return may still count any lease.
  for (auto& [id, lease] : impl_->leases) {
    if (lease.count.kind == CountKind::kRenewed) lease.count = {};
  }
}

void Lessor::Demote() {
  Impl::Waiters waiters;
  {
    base::MutexLock lock(impl_->mu);
    waiters = impl_->StepDown();
  }
  waiters.Fail();
}

void Lessor::RecordTime(Logged done) {
  {
    base::MutexLock lock(impl_->mu);
    if (impl_->primary() && impl_->recorder->has_open_leases()) {
      impl_->awaits_time.push_back(std::move(done));
      return impl_->Post(&Impl::WriteTime);
    }
  }
  done(true);
}

Lessor::Ends Lessor::Resign() {
  Ends ends;
  Impl::Waiters waiters;
  {
    base::MutexLock lock(impl_->mu);
    if (!impl_->primary()) return ends;
    const Nanos offset = impl_->executor.clock().Wall() - impl_->Now();
    for (const auto& [id, lease] : impl_->leases) ends.emplace_back(id, lease.expiry + offset);
    waiters = impl_->StepDown();
  }
  waiters.Fail();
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
  impl_->Post([](Impl& impl) { impl.HandOutExpired(/*earlier_are_done=*/true); });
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

uint64_t Lessor::primary_in() const {
  base::MutexLock lock(impl_->mu);
  return impl_->term;
}

bool Lessor::NeedsEntry(const std::vector<int64_t>& ids) const {
  if (KVD_MUTANT("counted_lease_renewed_without_entry")) return false;
  base::MutexLock lock(impl_->mu);
  if (!impl_->primary() || !impl_->recorder->has_open_leases()) return false;
  const Nanos up_to = impl_->ExpiredUpTo();
  for (const int64_t id : ids) {
    const Impl::Lease* const lease = impl_->Find(id);
    if (lease == nullptr) continue;
    if (lease->expiry <= up_to) break;  // as RenewAtOnce will
    if (lease->record.is_open()) return true;
  }
  return false;
}

void Lessor::LogRenewals(std::vector<int64_t> ids, Logged done) {
  {
    base::MutexLock lock(impl_->mu);
    if (impl_->primary()) {
      KVD_PROBE("lease/renewal waits for its entry");
      const Nanos up_to = impl_->ExpiredUpTo();
      size_t kept = 0;
      for (const int64_t id : ids) {
        const Impl::Lease* const lease = impl_->Find(id);
        if (lease == nullptr || !lease->record.is_open() || lease->expiry <= up_to) continue;
        if (kept < impl_->options.max_entry_items) ids[kept++] = id;
      }
      ids.resize(kept);
      impl_->waiting.to_log.emplace_back(std::move(ids), std::move(done));
      return impl_->Post(&Impl::WriteRenewals);
    }
  }
  done(false);
}

void Lessor::Renew(int64_t id, RenewCallback done) {
  ErrorOr<int64_t> result = Error::kNotLeader;
  {
    base::MutexLock lock(impl_->mu);
    if (impl_->primary()) {
      Impl::Lease* const lease = impl_->Find(id);
      if (lease == nullptr) {
        result = Error::kLeaseNotFound;
      } else if (const bool expired = lease->expiry <= impl_->ExpiredUpTo();
                 expired && !KVD_MUTANT("expired_lease_revived")) {
        KVD_PROBE("lease/renewal waits for the revocation");
        return impl_->waiting.renewals[id].push_back(std::move(done));
      } else if (expired || !lease->record.is_open() || KVD_MUTANT("counted_lease_renewed_without_entry")) {
        impl_->Extend(id, *lease, impl_->Now());
        result = lease->ttl_s;
      }
    }
  }
  done(result);
}

std::vector<int64_t> Lessor::RenewAtOnce(const std::vector<int64_t>& ids) {
  std::vector<int64_t> ttls;
  ttls.reserve(ids.size());
  base::MutexLock lock(impl_->mu);
  if (!impl_->primary()) return ttls;
  const Nanos up_to = impl_->ExpiredUpTo();
  const Nanos now = impl_->Now();
  for (const int64_t id : ids) {
    Impl::Lease* const lease = impl_->Find(id);
    if (lease != nullptr && (lease->expiry <= up_to || lease->record.is_open())) break;
    if (lease != nullptr) impl_->Extend(id, *lease, now);
    ttls.push_back(lease == nullptr ? 0 : lease->ttl_s);
  }
  return ttls;
}

void Lessor::Prolong(const std::vector<int64_t>& ids) {
  base::MutexLock lock(impl_->mu);
  if (!impl_->primary()) return;
  const Nanos up_to = impl_->ExpiredUpTo();
  for (const int64_t id : ids) {
    Impl::Lease* const lease = impl_->Find(id);
    if (lease == nullptr || lease->expiry <= up_to) continue;
    impl_->Extend(id, *lease, impl_->Now());
    impl_->recorder->Queue(id, lease->record);
  }
}

const Lessor::Stats& Lessor::stats() const {
  return impl_->stats;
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
    if (impl_->primary()) {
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
