#include "server/features/limits/write_limits.h"

#include <algorithm>
#include <cstdlib>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "absl/container/inlined_vector.h"
#include "base/key_interval.h"
#include "common/kubernetes/object.h"
#include "etcdserverpb/rpc.pb.h"
#include "kvdpb/usage.pb.h"
#include "storage/records.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

// A record has about this much beside key and value: revisions, version and lengths.
constexpr int64_t kRecordBytes = 16;
// And at most this much, with the largest revisions, version and lease.
constexpr int64_t kMostRecordBytes = 64;
constexpr size_t kLongestLimitRecord = WriteLimit::kMostBytes + kMostRecordBytes;

// A value for each limit that a request, or a batch of them, concerns.
template <typename Value>
using ByAccount = absl::InlinedVector<std::pair<LimitAccount*, Value>, 2>;

template <typename Value>
Value& ValueFor(LimitAccount* account, ByAccount<Value>& values) {
  const auto known = std::ranges::find(values, account, &std::pair<LimitAccount*, Value>::first);
  return known != values.end() ? known->second : values.emplace_back(account, Value()).second;
}

// ROOT masterleases/ADDRESS, which an API server creates at each start. Without it the Service `kubernetes` has no endpoint,
// and the controllers that remove finalizers cannot work.
bool IsAddressOfApiServer(std::string_view key) {
  const size_t slash = key.rfind('/');
  return slash != std::string_view::npos && key.substr(0, slash).ends_with("/masterleases") &&
         key.find_first_not_of("0123456789abcdef.:", slash + 1) == std::string_view::npos;
}

// Finds out what one request writes to the keys of each limit.
class RequestMeasure {
 public:
  // The sizes of up to `lookups` existing records are looked up. Further puts count as new keys.
  RequestMeasure(const LimitTable& limits, const storage::Store& store, const Caller& caller, int lookups)
      : limits_(limits), store_(store), caller_(caller), lookups_(lookups) {}

  ByAccount<PutSizes> Of(const RequestView& request) {
    if (request.txn() != nullptr) return OfTxn(*request.txn());
    ByAccount<PutSizes> sizes;
    AddPut(*request.put(), sizes);
    return sizes;
  }

 private:
  // The larger branch counts, because the branch that will run is not known yet.
  ByAccount<PutSizes> OfTxn(const storage::TxnArgs& txn) {
    ByAccount<PutSizes> sizes = OfBranch(txn.success);
    for (const auto& [account, other] : OfBranch(txn.failure)) {
      PutSizes& larger = ValueFor(account, sizes);
      larger = {std::max(larger.puts, other.puts), std::max(larger.bytes, other.bytes),
                std::max(larger.growth, other.growth)};
    }
    return sizes;
  }
  ByAccount<PutSizes> OfBranch(const storage::TxnOps& operations) {
    ByAccount<PutSizes> sizes;
    for (const storage::TxnOp& operation : operations) {
      if (operation.put() != nullptr) AddPut(*operation.put(), sizes);
      if (operation.txn() == nullptr) continue;
      for (const auto& [account, nested] : OfTxn(*operation.txn())) ValueFor(account, sizes) += nested;
    }
    return sizes;
  }
  void AddPut(const storage::PutArgs& put, ByAccount<PutSizes>& sizes) {
    std::optional<PutSizes> own;
    limits_.VisitCovering(caller_.user, put.key, [&](LimitAccount& account) {
      if (!own) own = SizesOf(put);
      ValueFor(&account, sizes) += *own;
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
    if ((before > 0 || IsAddressOfApiServer(put.key)) && bytes - before <= PutSizes::kSlightGrowth &&
        k8s::MayBeObject(put.value))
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
};

bool MarksDeletion(const storage::PutArgs& put) {
  constexpr int64_t kMostLines = 20'000;  // bounds the memory, and the time on an I/O thread
  return k8s::IsBeingDeleted(put.value, kMostLines);
}

// Kubernetes changes one object in each transaction.
bool MarksDeletion(const RequestView& request) {
  if (request.put() != nullptr) return MarksDeletion(*request.put());
  const storage::TxnArgs& txn = *request.txn();
  const auto only_reads = [](const storage::TxnOp& operation) { return operation.range() != nullptr; };
  return txn.success.size() == 1 && txn.success[0].put() != nullptr &&
         std::ranges::all_of(txn.failure, only_reads) && MarksDeletion(*txn.success[0].put());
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
  if (!limit) {
    by_key_.erase(key);
    return;
  }
  // A limit that has not changed keeps its counts.
  std::shared_ptr<LimitAccount>& known = by_key_[key];
  if (known == nullptr || known->limit() != *limit) {
    known = std::make_shared<LimitAccount>(*std::move(limit), store_, clock_.Monotonic());
  }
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

std::optional<ApplyOutcome> WriteLimits::Admit(const Caller& caller, const RequestView& request, Shows shows,
                                               ApplyCallback* done) {
  if (request.put() == nullptr && request.txn() == nullptr) return std::nullopt;
  if (!MayPutLimit(request)) return AdmitWrites(caller, request, shows, done);
  std::optional<std::vector<std::string>> reserved = keys_->Reserve(request);
  if (!reserved) return ApplyOutcome{.error = Error::kTooManyLimits, .body = {}};
  if (std::optional<ApplyOutcome> refused = AdmitWrites(caller, request, shows, done)) {
    keys_->Release(*reserved);
    return refused;
  }
  *done = [keys = keys_, reserved = *std::move(reserved),
           done = std::move(*done)](ApplyOutcome&& outcome) mutable {
    keys->Release(reserved);
    done(std::move(outcome));
  };
  return std::nullopt;
}

std::optional<ApplyOutcome> WriteLimits::AdmitWrites(const Caller& caller, const RequestView& request,
                                                     Shows shows, ApplyCallback* done) {
  constexpr int kMostLookups = 1000;
  if (!has_limits_.load(std::memory_order_relaxed)) return std::nullopt;
  std::shared_ptr<const LimitTable> limits = Current();
  ByAccount<PutSizes> counted = RequestMeasure(*limits, store_, caller, 0).Of(request);
  if (counted.empty()) return std::nullopt;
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
    std::optional<LimitAccount::Refusal> refusal = account->CheckRate(now);
    if (!refusal && is_near)
      refusal = account->CheckSpace(
          sizes, free, [&request] { return MarksDeletion(request); }, now);
    if (!refusal) continue;
    if (shows(account->limit())) refusal->limit += refusal->use;
    return ApplyOutcome{.error = refusal->error, .body = {}, .reason = std::move(refusal->limit)};
  }
  for (const auto& [account, sizes] : counted) account->Begin(sizes);
  // The table keeps the accounts alive.
  *done = [limits = std::move(limits), counted = std::move(counted),
           done = std::move(*done)](ApplyOutcome&& outcome) mutable {
    for (const auto& [account, sizes] : counted) account->End(sizes);
    done(std::move(outcome));
  };
  return std::nullopt;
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
    int64_t bytes = 0, puts = 0, largest = 0, revision = 0, of_revision = 0;
  };
  ByAccount<Changes> all;
  const std::shared_ptr<const LimitTable> limits = Current();
  auto write = user_writes_.begin();  // both lists ascend by revision
  for (const storage::Event& event : events) {
    while (write != user_writes_.end() && write->revision < event.revision.main) ++write;
    const bool has_user = write != user_writes_.end() && write->revision == event.revision.main;
    limits->VisitCovering(
        has_user ? std::string_view(write->user) : "", event.key, [&](LimitAccount& account) {
          Changes& changes = ValueFor(&account, all);
          changes.bytes += static_cast<int64_t>(event.kv.size()) + 2 * kMostRecordBytes;
          if (event.type != storage::Event::Type::kPut) return;
          ++changes.puts;
          changes.of_revision = event.revision.main == changes.revision ? changes.of_revision + 1 : 1;
          changes.revision = event.revision.main;
          changes.largest = std::max(changes.largest, changes.of_revision);
        });
  }
  const base::Nanos now = clock_.Monotonic();
  for (const auto& [account, changes] : all)
    account->Count(changes.bytes, changes.puts, changes.largest, now);
  MeasureFree();
}

void WriteLimits::OnReplaced(int64_t) {
  Load();
}

}  // namespace kvd::server
