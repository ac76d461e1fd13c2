#include "server/replica/limits/write_limits.h"

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "base/key_interval.h"
#include "base/log.h"
#include "etcdserverpb/rpc.pb.h"
#include "storage/records.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

// A record has about this much beside key and value: revisions, version and lengths.
constexpr int64_t kRecordBytes = 16;
// And at most this much, with the largest revisions, version and lease.
constexpr int64_t kMostRecordBytes = 64;
constexpr size_t kLongestLimitRecord = WriteLimit::kMostBytes + kMostRecordBytes;

// What a request adds to the keys of one limit, at most.
struct Effect {
  int64_t puts = 0;
  int64_t bytes = 0;
};

}  // namespace

class WriteLimits::Limit {
 public:
  Limit(WriteLimit limit, base::Nanos now)
      : limit_(std::move(limit)),
        range_end_(base::PrefixRangeEnd(limit_.prefix)),
        left_(static_cast<double>(limit_.writes_per_second)),
        counted_at_(now) {}

  // `user` is the name of the writer. It is empty if the writer has not logged in.
  bool Covers(std::string_view user, std::string_view key) const {
    return limit_.user.empty() ? key.starts_with(limit_.prefix) : user == limit_.user;
  }

  bool HasRoomFor(int64_t bytes, const storage::Store& store) const {
    if (limit_.max_bytes == 0 || bytes == 0) return true;
    int64_t used = store.LiveBytes(Keys()) + bytes_under_way_.load(std::memory_order_relaxed);
    for (std::string_view keys : WriteLimit::kKeys) {
      if (!keys.starts_with(limit_.prefix)) continue;
      used -= store.LiveBytes(base::KeyInterval::Between(keys, base::PrefixRangeEnd(keys)));
    }
    return used + bytes <= limit_.max_bytes;
  }
  // Whether one more write may begin now.
  bool AllowsWrite(base::Nanos now) {
    if (limit_.writes_per_second == 0) return true;
    base::MutexLock lock(mutex_);
    Refill(now);
    return left_ - static_cast<double>(puts_under_way_.load(std::memory_order_relaxed)) >= 1;
  }
  void Begin(const Effect& effect) {
    puts_under_way_ += effect.puts;
    bytes_under_way_ += effect.bytes;
  }
  void End(const Effect& effect) {
    puts_under_way_ -= effect.puts;
    bytes_under_way_ -= effect.bytes;
  }
  // These puts were applied, up to `largest` of them by one transaction. Only that can take away more than the next
  // second: a member that applies old entries, for example after a restart, does not refuse requests for long.
  void Count(int64_t puts, int64_t largest, base::Nanos now) {
    constexpr double kLongestPause = 60;  // seconds
    if (limit_.writes_per_second == 0) return;
    const auto rate = static_cast<double>(limit_.writes_per_second);
    const double debt = std::clamp(static_cast<double>(largest), rate, kLongestPause * rate);
    base::MutexLock lock(mutex_);
    Refill(now);
    left_ = std::max(left_ - static_cast<double>(puts), std::min(left_, -debt));
  }
  const WriteLimit& limit() const { return limit_; }

 private:
  base::KeyInterval Keys() const {
    return limit_.prefix.empty() ? base::KeyInterval::All()
                                 : base::KeyInterval::FromRequest(limit_.prefix, range_end_);
  }
  void Refill(base::Nanos now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    const auto rate = static_cast<double>(limit_.writes_per_second);
    left_ = std::min(rate, left_ + rate * std::chrono::duration<double>(now - counted_at_).count());
    counted_at_ = now;
  }

  const WriteLimit limit_;
  const std::string range_end_;
  // Of requests that this member has proposed and not applied.
  std::atomic<int64_t> puts_under_way_{0};
  std::atomic<int64_t> bytes_under_way_{0};
  base::Mutex mutex_;
  double left_ ABSL_GUARDED_BY(mutex_);  // writes that may begin now: those of a second at most
  base::Nanos counted_at_ ABSL_GUARDED_BY(mutex_);
};

// Finds out what one request adds to the keys of each limit.
class WriteLimits::Measure {
 public:
  Measure(const Limits& limits, const storage::Store& store, const Caller& caller)
      : limits_(limits), store_(store), caller_(caller) {}

  std::vector<Effect> OfPut(const storage::PutArgs& put) {
    std::vector<Effect> effects(limits_.size());
    AddPut(put, &effects);
    return effects;
  }
  // The larger branch counts, because the branch that will run is not known yet.
  std::vector<Effect> OfTxn(const storage::TxnArgs& txn) {
    std::vector<Effect> larger = OfBranch(txn.success);
    const std::vector<Effect> failure = OfBranch(txn.failure);
    for (size_t i = 0; i < larger.size(); ++i) {
      larger[i] = {std::max(larger[i].puts, failure[i].puts), std::max(larger[i].bytes, failure[i].bytes)};
    }
    return larger;
  }

 private:
  // The sizes of so many existing records are looked up. Further puts count as new keys.
  static constexpr int kMostLookups = 1000;

  std::vector<Effect> OfBranch(const storage::TxnOps& operations) {
    std::vector<Effect> effects(limits_.size());
    for (const storage::TxnOp& operation : operations) {
      if (operation.put() != nullptr) AddPut(*operation.put(), &effects);
      if (operation.txn() == nullptr) continue;
      const std::vector<Effect> nested = OfTxn(*operation.txn());
      for (size_t i = 0; i < nested.size(); ++i) {
        effects[i].puts += nested[i].puts;
        effects[i].bytes += nested[i].bytes;
      }
    }
    return effects;
  }
  void AddPut(const storage::PutArgs& put, std::vector<Effect>* effects) {
    if (StoresLimit(put.key)) return;
    std::optional<int64_t> growth;
    for (size_t i = 0; i < limits_.size(); ++i) {
      if (!limits_[i]->Covers(caller_.user, put.key)) continue;
      if (!growth) growth = GrowthOf(put);
      ++(*effects)[i].puts;
      (*effects)[i].bytes += *growth;
    }
  }
  int64_t GrowthOf(const storage::PutArgs& put) {
    if (put.ignore_value) return 0;
    const auto bytes = static_cast<int64_t>(put.key.size() + put.value.size()) + kRecordBytes;
    const int64_t before = ++lookups_ > kMostLookups ? 0 : static_cast<int64_t>(store_.RecordBytes(put.key));
    // kRecordBytes is an estimate, so only the values show whether a record of about the same size grows.
    std::string record;
    storage::KeyValueView old;
    const bool is_close = before > 0 && std::abs(bytes - before) <= kMostRecordBytes;
    const storage::DamageProbe probe;  // a damaged value counts as empty
    if (is_close && store_.GetAt(put.key, 0, &record) && storage::DecodeKeyValue(record, &old))
      return std::max<int64_t>(std::ssize(put.value) - std::ssize(old.value), 0);
    return std::max<int64_t>(bytes - before, 0);
  }

  const Limits& limits_;
  const storage::Store& store_;
  const Caller& caller_;
  int lookups_ = 0;
};

std::shared_ptr<const WriteLimits::Limits> WriteLimits::Current() {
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
  std::shared_ptr<Limit>& known = by_key_[key];
  if (known == nullptr || known->limit() != *limit) {
    known = std::make_shared<Limit>(*std::move(limit), clock_.Monotonic());
  }
}

void WriteLimits::Publish() {
  auto limits = std::make_shared<Limits>();
  for (const auto& [key, limit] : by_key_) limits->push_back(limit);
  const bool has_limits = !limits->empty();
  has_user_limits_ = std::any_of(limits->begin(), limits->end(), [](const std::shared_ptr<Limit>& limit) {
    return !limit->limit().user.empty();
  });
  base::MutexLock lock(mutex_);
  limits_ = std::move(limits);
  has_limits_.store(has_limits, std::memory_order_relaxed);
}

Error WriteLimits::Admit(const Caller& caller, const RequestView& request, ApplyCallback* done) {
  if (request.put() == nullptr && request.txn() == nullptr) return Error::kOk;
  if (!MayPutLimit(request)) return AdmitWrites(caller, request, done);
  std::optional<std::vector<std::string>> reserved = keys_->Reserve(request);
  if (!reserved) return Error::kTooManyLimits;
  if (const Error refused = AdmitWrites(caller, request, done); refused != Error::kOk) {
    keys_->Release(*reserved);
    return refused;
  }
  *done = [keys = keys_, reserved = *std::move(reserved),
           done = std::move(*done)](ApplyOutcome&& outcome) mutable {
    keys->Release(reserved);
    done(std::move(outcome));
  };
  return Error::kOk;
}

Error WriteLimits::AdmitWrites(const Caller& caller, const RequestView& request, ApplyCallback* done) {
  if (!has_limits_.load(std::memory_order_relaxed)) return Error::kOk;
  const std::shared_ptr<const Limits> limits = Current();
  Measure measure(*limits, store_, caller);
  const std::vector<Effect> effects =
      request.put() != nullptr ? measure.OfPut(*request.put()) : measure.OfTxn(*request.txn());

  std::vector<std::pair<std::shared_ptr<Limit>, Effect>> counted;
  const base::Nanos now = clock_.Monotonic();
  for (size_t i = 0; i < effects.size(); ++i) {
    if (effects[i].puts == 0) continue;
    if (!(*limits)[i]->AllowsWrite(now)) {
      return (*limits)[i]->limit().user.empty() ? Error::kTooManyWrites : Error::kUserWritesTooMuch;
    }
    if (!(*limits)[i]->HasRoomFor(effects[i].bytes, store_)) return Error::kPrefixFull;
    counted.emplace_back((*limits)[i], effects[i]);
  }
  if (counted.empty()) return Error::kOk;
  for (const auto& [limit, effect] : counted) limit->Begin(effect);
  *done = [counted = std::move(counted), done = std::move(*done)](ApplyOutcome&& outcome) mutable {
    for (const auto& [limit, effect] : counted) limit->End(effect);
    done(std::move(outcome));
  };
  return Error::kOk;
}

void WriteLimits::OnUserWrite(std::string_view user, int64_t revision) {
  if (has_user_limits_) user_writes_.push_back({revision, std::string(user)});
}

void WriteLimits::OnCommit(int64_t, int64_t, absl::Span<const storage::Event> events) {
  if (has_limits_.load(std::memory_order_relaxed)) CountPuts(events);
  user_writes_.clear();
  bool changes_limits = false;
  for (const storage::Event& event : events) {
    if (!StoresLimit(event.key)) continue;
    Reload(std::string(event.key));
    changes_limits = true;
  }
  if (changes_limits) Publish();
}

void WriteLimits::CountPuts(absl::Span<const storage::Event> events) {
  const base::Nanos now = clock_.Monotonic();
  for (const std::shared_ptr<Limit>& limit : *Current()) {
    int64_t puts = 0, largest = 0, revision = 0, of_revision = 0;
    auto write = user_writes_.begin();  // both lists ascend by revision
    for (const storage::Event& event : events) {
      while (write != user_writes_.end() && write->revision < event.revision.main) ++write;
      const bool has_user = write != user_writes_.end() && write->revision == event.revision.main;
      const std::string_view user = has_user ? std::string_view(write->user) : std::string_view();
      if (event.type != storage::Event::Type::kPut || !limit->Covers(user, event.key) ||
          StoresLimit(event.key)) {
        continue;
      }
      ++puts;
      of_revision = event.revision.main == revision ? of_revision + 1 : 1;
      revision = event.revision.main;
      largest = std::max(largest, of_revision);
    }
    if (puts > 0) limit->Count(puts, largest, now);
  }
}

void WriteLimits::OnReplaced(int64_t) {
  Load();
}

}  // namespace kvd::server
