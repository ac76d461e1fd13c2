#include "server/features/limits/write_limits.h"

#include <algorithm>
#include <cstdlib>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "absl/container/inlined_vector.h"
#include "base/key_interval.h"
#include "common/kubernetes/lease_keys.h"
#include "common/kubernetes/object.h"
#include "etcdserverpb/rpc.pb.h"
#include "kvdpb/usage.pb.h"
#include "server/features/limits/branch_path.h"
#include "storage/records.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

// A record has about this much beside key and value: revisions, version and lengths.
constexpr int64_t kRecordBytes = 16;
// And at most this much, with the largest revisions, version and lease.
constexpr int64_t kMostRecordBytes = 64;
constexpr size_t kLongestLimitRecord = WriteLimit::kMostBytes + kMostRecordBytes;
// Of key and value. A Lease object has about 500 bytes. A large value is no renewal, because renewals would wait for its debt.
constexpr size_t kLargestRenewal = 8 << 10;

// A value for each limit that a request, or a batch of them, concerns.
template <typename Value>
using ByAccount = absl::InlinedVector<std::pair<LimitAccount*, Value>, 2>;

template <typename Value>
Value& ValueFor(LimitAccount* account, ByAccount<Value>& values) {
  const auto known = std::ranges::find(values, account, &std::pair<LimitAccount*, Value>::first);
  return known != values.end() ? known->second : values.emplace_back(account, Value()).second;
}

// The keys and values that one branch of a request puts under a rate of bytes.
struct BranchBytes {
  BranchPath branch;
  LimitAccount* account;
  int64_t bytes;
};
using BytesByBranch = absl::InlinedVector<BranchBytes, 1>;

// Finds out what one request writes to the keys of each limit.
class RequestMeasure {
 public:
  // The sizes of up to `lookups` existing records are looked up. Further puts count as new keys.
  RequestMeasure(const LimitTable& limits, const storage::Store& store, const Caller& caller, int lookups)
      : limits_(limits), store_(store), caller_(caller), lookups_(lookups) {}

  ByAccount<PutSizes> Of(const RequestView& request) {
    if (request.txn() != nullptr) return OfTxn(*request.txn(), {}, 0);
    ByAccount<PutSizes> sizes;
    AddPut(*request.put(), {}, sizes);
    return sizes;
  }
  // After Of.
  BytesByBranch TakeBytesByBranch() { return std::move(by_branch_); }

 private:
  // The larger branch counts, because the branch that will run is not known yet.
  ByAccount<PutSizes> OfTxn(const storage::TxnArgs& txn, const BranchPath& outer, size_t place) {
    ByAccount<PutSizes> sizes = OfBranch(txn.success, PathOfBranch(outer, place, true));
    for (const auto& [account, other] : OfBranch(txn.failure, PathOfBranch(outer, place, false))) {
      PutSizes& larger = ValueFor(account, sizes);
      larger = {std::max(larger.puts, other.puts), std::max(larger.bytes, other.bytes),
                std::max(larger.growth, other.growth)};
    }
    return sizes;
  }
  ByAccount<PutSizes> OfBranch(const storage::TxnOps& operations, const BranchPath& branch) {
    ByAccount<PutSizes> sizes;
    for (size_t place = 0; place < operations.size(); ++place) {
      const storage::TxnOp& operation = operations[place];
      if (operation.put() != nullptr) AddPut(*operation.put(), branch, sizes);
      if (operation.txn() == nullptr) continue;
      for (const auto& [account, nested] : OfTxn(*operation.txn(), branch, place))
        ValueFor(account, sizes) += nested;
    }
    return sizes;
  }
  void AddPut(const storage::PutArgs& put, const BranchPath& branch, ByAccount<PutSizes>& sizes) {
    std::optional<PutSizes> own;
    limits_.VisitCovering(caller_.user, put.key, [&](LimitAccount& account) {
      if (!own) own = SizesOf(put);
      ValueFor(&account, sizes) += *own;
      if (account.limit().bytes_per_second == 0) return;
      if (by_branch_.empty() || by_branch_.back().account != &account || by_branch_.back().branch != branch)
        by_branch_.push_back({branch, &account, 0});
      by_branch_.back().bytes += std::ssize(put.key) + std::ssize(put.value) + kRecordBytes;
    });
  }
  PutSizes SizesOf(const storage::PutArgs& put) {
    // Such a put stores the old value once more.
    if (put.ignore_value) return {1, static_cast<int64_t>(store_.RecordBytes(put.key)), 0};
    const int64_t bytes = std::ssize(put.key) + std::ssize(put.value) + kRecordBytes;
    const int64_t before = --lookups_ < 0 ? 0 : static_cast<int64_t>(store_.RecordBytes(put.key));
    return {1, bytes, std::max<int64_t>(GrowthOf(put, bytes, before), 0)};
  }
  // `bytes` and `before` are the sizes of the new and the old record.
  int64_t GrowthOf(const storage::PutArgs& put, int64_t bytes, int64_t before) const {
    if ((before > 0 || k8s::LeaseKeyOf(put.key) == k8s::LeaseKey::kAddressOfApiServer) &&
        bytes - before <= PutSizes::kSlightGrowth && k8s::MayBeObject(put.value))
      return 0;
    // kRecordBytes is an estimate, so only the values show whether a record of about the same size grows.
    std::string record;
    storage::KeyValueView old;
    const storage::DamageProbe probe;  // the estimate counts for a damaged value
    const bool is_close = before > 0 && std::abs(bytes - before) <= kMostRecordBytes;
    if (is_close && store_.GetAt(put.key, 0, &record) && storage::DecodeKeyValue(record, &old))
      return std::ssize(put.value) - std::ssize(old.value);
    return bytes - before;
  }

  const LimitTable& limits_;
  const storage::Store& store_;
  const Caller& caller_;
  int lookups_;
  BytesByBranch by_branch_;
};

// Null unless the request has the form in which Kubernetes changes one object.
const storage::PutArgs* OnlyPutOf(const RequestView& request) {
  if (request.put() != nullptr) return request.put();
  const storage::TxnArgs& txn = *request.txn();
  const auto only_reads = [](const storage::TxnOp& operation) { return operation.range() != nullptr; };
  return txn.success.size() == 1 && std::ranges::all_of(txn.failure, only_reads) ? txn.success[0].put()
                                                                                 : nullptr;
}

bool MarksDeletion(const RequestView& request) {
  constexpr int64_t kMostLines = 20'000;  // bounds the memory, and the time on an I/O thread
  const storage::PutArgs* const put = OnlyPutOf(request);
  return put != nullptr && k8s::IsBeingDeleted(put->value, kMostLines);
}

// A controller exits, and a node loses its pods, if its Lease object is not renewed within seconds.
bool IsRenewal(const RequestView& request) {
  const storage::PutArgs* const put = OnlyPutOf(request);
  return put != nullptr && !put->ignore_value && put->key.size() + put->value.size() <= kLargestRenewal &&
         k8s::IsLeaseKey(put->key);
}

// The same for an applied put. It must hold for each request that passed as a renewal, or that request would be free.
bool IsRenewal(absl::Span<const storage::Event> events, size_t place) {
  const storage::Event& put = events[place];
  const bool is_alone = (place == 0 || events[place - 1].revision.main != put.revision.main) &&
                        (place + 1 == events.size() || events[place + 1].revision.main != put.revision.main);
  return is_alone && put.kv.size() <= kLargestRenewal + kMostRecordBytes && k8s::IsLeaseKey(put.key);
}

// No event shows the puts that have not run, but they are in the log, and so in the archive. A response that is too long to be
// held in memory has not been read yet, so all its puts count here.
void CountPutsWithoutEffect(const BytesByBranch& puts, const ApplyOutcome& outcome, bool is_renewal,
                            const base::Clock& clock) {
  const bool is_in_log = outcome.revision > 0;
  const bool has_response = outcome.error == Error::kOk && outcome.late_body == nullptr;
  if (puts.empty() || !is_in_log || (has_response && puts.front().branch.empty())) return;
  const std::vector<BranchPath> ran =
      has_response ? BranchesThatRan(outcome.body) : std::vector<BranchPath>();
  ByAccount<WriteCost> costs;
  for (const BranchBytes& some : puts) {
    if (!std::ranges::binary_search(ran, some.branch)) ValueFor(some.account, costs).bytes += some.bytes;
  }
  for (const auto& [account, cost] : costs)
    account->rates().ToWaitFor(is_renewal)->Count(cost, cost, clock.Monotonic());
}

bool HasPutOfLeaseObject(const storage::TxnOps& operations) {
  return std::ranges::any_of(operations, [](const storage::TxnOp& operation) {
    if (operation.put() != nullptr) return k8s::IsLeaseKey(operation.put()->key);
    const storage::TxnArgs* const txn = operation.txn();
    return txn != nullptr && (HasPutOfLeaseObject(txn->success) || HasPutOfLeaseObject(txn->failure));
  });
}

// Only its effect shows which rate such a request pays into, so it waits for the debt of both.
bool MayCountAsRenewal(const RequestView& request) {
  if (request.put() != nullptr) return k8s::IsLeaseKey(request.put()->key);
  return HasPutOfLeaseObject(request.txn()->success) || HasPutOfLeaseObject(request.txn()->failure);
}

bool MayHaveToWait(const RequestView& request, const ByAccount<PutSizes>& counted, bool is_renewal,
                   base::Nanos now) {
  const auto is_busy = [now](WriteRate& rate) {
    return rate.waiting() > 0 || rate.Wait(now) > base::Nanos(0);
  };
  return std::ranges::any_of(counted, [&](const auto& one) {
    const LimitRates& rates = one.first->rates();
    return rates.all != nullptr && (is_busy(*rates.ToWaitFor(is_renewal)) ||
                                    (MayCountAsRenewal(request) && is_busy(*rates.renewals)));
  });
}

RateClaim ClaimOf(const RequestView& request, const ByAccount<PutSizes>& counted, bool is_renewal) {
  RateClaim claim;
  for (const auto& [account, sizes] : counted) {
    const LimitRates& rates = account->rates();
    if (rates.all == nullptr) continue;
    claim.parts.push_back({rates.ToWaitFor(is_renewal), {sizes.puts, sizes.bytes}});
    if (!is_renewal && MayCountAsRenewal(request)) claim.parts.push_back({rates.renewals, {}});
  }
  std::ranges::sort(claim.parts, {}, [](const RateClaim::Part& part) { return part.rate->id(); });
  return claim;
}

}  // namespace

std::shared_ptr<const LimitTable> WriteLimits::Current() {
  base::MutexLock lock(mutex_);
  return limits_;
}

void WriteLimits::Load() {
  std::set<std::string> keys;
  for (const auto& [key, limit] : by_key_) keys.insert(key);
  const auto add = [&keys](std::string_view key, const auto& space) {
    if (space.keys > 0) keys.emplace(key);
  };
  for (std::string_view stored : WriteLimit::kKeys) {
    const std::string end = base::PrefixRangeEnd(stored);
    std::string resume;
    while (!store_.VisitSpace(base::KeyInterval::Between(stored, end), &resume, add)) {
    }
  }
  for (const std::string& key : keys) Reload(key);
  for (const auto& [key, account] : by_key_) account->MeasureAgain();
  Publish();
}

// Anybody may write there while there are no users, so a long or a wrong value must cost nothing.
void WriteLimits::Reload(const std::string& key) {
  std::optional<WriteLimit> limit;
  std::string record;
  mvccpb::KeyValue kv;
  const storage::DamageProbe probe;  // a damaged limit counts as a wrong one
  if (store_.RecordBytes(key) <= kLongestLimitRecord && store_.GetAt(key, 0, &record) &&
      kv.ParseFromString(record)) {
    limit = ParseLimit(key, kv.value());
  }
  keys_->SetStored(key, limit.has_value());
  const auto known = by_key_.find(key);
  const LimitAccount* const old = known == by_key_.end() ? nullptr : known->second.get();
  // A limit that has not changed keeps its counts.
  if (limit && old != nullptr && old->limit() == *limit) return;
  LimitRates rates = RatesOf(limit ? &*limit : nullptr, old);
  if (limit) {
    by_key_[key] = std::make_shared<LimitAccount>(*std::move(limit), store_, std::move(rates));
  } else {
    by_key_.erase(key);
  }
}

LimitRates WriteLimits::RatesOf(const WriteLimit* limit, const LimitAccount* old) {
  const WriteCost per_second =
      limit == nullptr ? WriteCost() : WriteCost{limit->writes_per_second, limit->bytes_per_second};
  const bool has_rate = per_second.puts > 0 || per_second.bytes > 0;
  LimitRates rates = old == nullptr ? LimitRates() : old->rates();
  if (rates.all == nullptr && !has_rate) return {};
  for (std::shared_ptr<WriteRate>* rate : {&rates.all, &rates.renewals}) {
    if (*rate == nullptr) *rate = std::make_shared<WriteRate>(++rates_);
    (*rate)->Set(per_second, clock_.Monotonic());
    waiting_.Reconsider(**rate);
  }
  return has_rate ? rates : LimitRates();
}

void WriteLimits::Publish() {
  std::vector<std::shared_ptr<LimitAccount>> accounts;
  accounts.reserve(by_key_.size());
  for (const auto& [key, account] : by_key_) accounts.push_back(account);
  auto limits = std::make_shared<const LimitTable>(std::move(accounts));
  has_user_limits_ = limits->has_users();
  MeasureFree();
  MeasurePromised(*limits);
  base::MutexLock lock(mutex_);
  limits_ = std::move(limits);
  has_limits_.store(!by_key_.empty(), std::memory_order_relaxed);
}

void WriteLimits::SetCapacity(uint64_t bytes) {
  capacity_ = static_cast<int64_t>(std::min<uint64_t>(bytes, INT64_MAX));
  MeasurePromised(*Current());
}

void WriteLimits::MeasurePromised(const LimitTable& limits) {
  int64_t promised = 0;
  for (const auto& account : limits.accounts())
    promised += std::min(account->Promised(), INT64_MAX - promised);
  promised_ = promised;
}

FreeSpace WriteLimits::MeasureFree() {
  const auto size = static_cast<int64_t>(store_.size_bytes());
  size_ = size;
  return {capacity_ - size, promised_};
}

WriteLimits::Admission WriteLimits::Admit(const Caller& caller, const RequestView& request, bool has_turn,
                                          Shows shows, ApplyCallback* done) {
  if (request.put() == nullptr && request.txn() == nullptr) return {};
  if (!MayPutLimit(request)) return AdmitWrites(caller, request, has_turn, shows, done);
  std::optional<std::vector<std::string>> reserved = keys_->Reserve(request);
  if (!reserved) return ApplyOutcome{.error = Error::kTooManyLimits, .body = {}};
  if (Admission admission = AdmitWrites(caller, request, has_turn, shows, done);
      !std::holds_alternative<std::monostate>(admission)) {
    keys_->Release(*reserved);
    return admission;
  }
  *done = [keys = keys_, reserved = *std::move(reserved),
           done = std::move(*done)](ApplyOutcome&& outcome) mutable {
    keys->Release(reserved);
    done(std::move(outcome));
  };
  return {};
}

WriteLimits::Admission WriteLimits::AdmitWrites(const Caller& caller, const RequestView& request,
                                                bool has_turn, Shows shows, ApplyCallback* done) {
  constexpr int kMostLookups = 1000;
  if (!has_limits_.load(std::memory_order_relaxed)) return {};
  std::shared_ptr<const LimitTable> limits = Current();
  RequestMeasure measure(*limits, store_, caller, 0);
  ByAccount<PutSizes> counted = measure.Of(request);
  if (counted.empty()) return {};
  // Most requests are decided without the store.
  FreeSpace free{capacity_ - size_, promised_};
  const bool is_near = std::ranges::any_of(
      counted, [free](const auto& one) { return !one.first->HasAmpleSpace(one.second, free); });
  if (is_near) {
    counted = RequestMeasure(*limits, store_, caller, kMostLookups).Of(request);
    free = MeasureFree();
  }
  const base::Nanos now = clock_.Monotonic();
  for (const auto& [account, sizes] : counted) {
    if (!is_near) break;
    std::optional<LimitAccount::Refusal> refusal = account->CheckSpace(
        sizes, free, [&request] { return MarksDeletion(request); }, now);
    if (!refusal) continue;
    if (shows(account->limit())) refusal->limit += refusal->use;
    return ApplyOutcome{.error = refusal->error, .body = {}, .reason = std::move(refusal->limit)};
  }
  const bool is_renewal = IsRenewal(request);
  if (!has_turn && MayHaveToWait(request, counted, is_renewal, now)) {
    if (RateClaim claim = ClaimOf(request, counted, is_renewal); waiting_.MustWait(claim)) return claim;
  }
  for (const auto& [account, sizes] : counted) account->Begin(sizes, is_renewal);
  // The table keeps the accounts alive.
  *done = [&clock = clock_, limits = std::move(limits), counted = std::move(counted), is_renewal,
           by_branch = measure.TakeBytesByBranch(), done = std::move(*done)](ApplyOutcome&& outcome) mutable {
    CountPutsWithoutEffect(by_branch, outcome, is_renewal, clock);
    for (const auto& [account, sizes] : counted) account->End(sizes, is_renewal);
    done(std::move(outcome));
  };
  return {};
}

void WriteLimits::Wait(RateClaim claim, size_t memory, base::Nanos deadline, Requester requester,
                       AfterWait then) {
  using End = WaitingWrites::End;
  auto callback = [this, then = std::move(then)](End end, const WriteRate& slowest) mutable {
    switch (end) {
      case End::kTurn:
        return then(std::nullopt);
      case End::kTooLate:
        return then(RefuseForRate(slowest, "the turn of a write would come after its deadline"));
      case End::kNoMemory:
        return then(RefuseForRate(slowest, "the writes that wait for their turn take too much memory"));
      case End::kLeft:
        return then(ApplyOutcome{.error = Error::kCanceled, .body = {}});
    }
  };
  waiting_.Add(std::move(claim), memory, deadline, requester, std::move(callback));
}

ApplyOutcome WriteLimits::RefuseForRate(const WriteRate& rate, std::string_view cause) {
  const std::shared_ptr<const LimitTable> limits = Current();
  for (const std::shared_ptr<LimitAccount>& account : limits->accounts()) {
    if (account->rates().all.get() != &rate && account->rates().renewals.get() != &rate) continue;
    LimitAccount::Refusal refusal = account->RefuseForRate(cause, clock_.Monotonic());
    return {.error = refusal.error, .body = {}, .reason = std::move(refusal.limit)};
  }
  return {.error = Error::kTooManyRequests, .body = {}};  // the limit has just been removed
}

kvdpb::LimitsResponse WriteLimits::Report(Shows shows) {
  const std::shared_ptr<const LimitTable> limits = Current();
  const FreeSpace free = MeasureFree();
  kvdpb::LimitsResponse response;
  response.set_history_counts(CanHistoryBeFull(size_, free));
  for (const std::shared_ptr<LimitAccount>& account : limits->accounts()) {
    if (shows(account->limit())) *response.add_limits() = account->Report(free, clock_.Monotonic());
  }
  return response;
}

void WriteLimits::OnUserWrite(std::string_view user, int64_t revision) {
  if (has_user_limits_) user_writes_.push_back({revision, std::string(user)});
}

void WriteLimits::OnCommit(int64_t, int64_t, absl::Span<const storage::Event> events) {
  if (has_limits_.load(std::memory_order_relaxed)) CountChanges(events);
  user_writes_.clear();
  bool changes_limits = false;
  for (const storage::Event& event : events) {
    if (!StoresLimit(event.key)) continue;
    Reload(std::string(event.key));
    changes_limits = true;
  }
  if (changes_limits) Publish();
}

void WriteLimits::CountChanges(absl::Span<const storage::Event> events) {
  struct Changes {
    int64_t bytes = 0, revision = 0, largest_renewal = 0;
    WriteCost puts, largest, of_revision, renewals;
  };
  ByAccount<Changes> all;
  const std::shared_ptr<const LimitTable> limits = Current();
  auto write = user_writes_.begin();  // both lists ascend by revision
  for (size_t place = 0; place < events.size(); ++place) {
    const storage::Event& event = events[place];
    while (write != user_writes_.end() && write->revision < event.revision.main) ++write;
    const bool has_user = write != user_writes_.end() && write->revision == event.revision.main;
    limits->VisitCovering(has_user ? std::string_view(write->user) : "", event.key,
                          [&](LimitAccount& account) {
                            Changes& changes = ValueFor(&account, all);
                            changes.bytes += static_cast<int64_t>(event.kv.size()) + 2 * kMostRecordBytes;
                            if (event.type != storage::Event::Type::kPut) return;
                            if (std::exchange(changes.revision, event.revision.main) != event.revision.main)
                              changes.of_revision = {};
                            const WriteCost cost{1, static_cast<int64_t>(event.kv.size())};
                            changes.puts += cost;
                            changes.of_revision += cost;
                            changes.largest = {std::max(changes.largest.puts, changes.of_revision.puts),
                                               std::max(changes.largest.bytes, changes.of_revision.bytes)};
                            if (account.rates().renewals == nullptr || !IsRenewal(events, place)) return;
                            changes.renewals += cost;
                            changes.largest_renewal = std::max(changes.largest_renewal, cost.bytes);
                          });
  }
  const base::Nanos now = clock_.Monotonic();
  for (const auto& [account, changes] : all) {
    account->Count(changes.bytes, changes.puts);
    const LimitRates& rates = account->rates();
    if (rates.all == nullptr) continue;
    WriteCost others = changes.puts;
    others += -changes.renewals;
    rates.all->Count(others, changes.largest, now);
    if (changes.renewals.puts == 0) continue;
    rates.all->Drain(changes.renewals, now);
    rates.renewals->Count(changes.renewals, {1, changes.largest_renewal}, now);
  }
  MeasureFree();
}

void WriteLimits::OnReplaced(int64_t) {
  Load();
}

}  // namespace kvd::server
