// Client::Transact: optimistic transactions.
#include <algorithm>
#include <chrono>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "client/call_executor.h"
#include "client/connection.h"
#include "kvd/client.h"

namespace kvd {
namespace embed {
namespace {

class AttemptImpl final : public Attempt {
 public:
  AttemptImpl(const AsyncClient& client, const Limit& limit) : client_(client), limit_(limit) {}

  Result<std::optional<KeyValue>> Get(std::string_view key) override {
    if (const auto written = writes_.find(key); written != writes_.end()) return written->second;
    if (const auto known = reads_.find(key); known != reads_.end()) return known->second;
    Result<Page> page = Read(key);
    if (!page.ok()) return page.status();
    return reads_[std::string(key)] =
               page->kvs.empty() ? std::nullopt : std::optional(std::move(page->kvs.front()));
  }

  Result<std::vector<KeyValue>> List(std::string_view prefix) override {
    const Result<Page> page = Read(KeyRange::Prefix(prefix));
    if (!page.ok()) return page.status();
    prefixes_.emplace(prefix);
    Keys seen;
    for (const KeyValue& kv : page->kvs) seen[kv.key] = reads_[kv.key] = kv;
    for (auto at = writes_.lower_bound(prefix); at != writes_.end() && at->first.starts_with(prefix); ++at)
      seen[at->first] = at->second;
    std::vector<KeyValue> all;
    for (auto& [key, kv] : seen) {
      if (kv) all.push_back(*std::move(kv));
    }
    return all;
  }

  void Put(std::string_view key, std::string_view value, int64_t lease) override {
    writes_[std::string(key)] =
        KeyValue{.key = std::string(key), .value = std::string(value), .lease = lease};
  }
  void Delete(std::string_view key) override { writes_[std::string(key)] = std::nullopt; }

  // The first error of a read.
  const Status& failure() const { return failure_; }

  // Nothing: a conflict.
  Result<std::optional<int64_t>> Commit() const {
    if (writes_.empty() && revision_ != 0) return std::optional(revision_);
    Txn txn;
    for (const auto& [key, kv] : reads_)
      txn.conditions.push_back(Compare::ModRevision(key, Is::kEqual, kv ? kv->mod_revision : 0));
    for (const std::string& prefix : prefixes_)
      txn.conditions.push_back(Compare::ModRevision(KeyRange::Prefix(prefix), Is::kLess, revision_ + 1));
    for (const auto& [key, kv] : writes_)
      txn.then.push_back(kv ? Op::Write(key, kv->value, {.lease = kv->lease}) : Op::Erase(key));
    const BlockingCall blocking;
    const Result<TxnResult> done = client_.Execute(txn, limit_.Rest()).Get();
    if (!done.ok()) return done.status();
    return done->conditions_held ? std::optional(done->revision) : std::nullopt;
  }

 private:
  // Nothing: the key does not exist.
  using Keys = std::map<std::string, std::optional<KeyValue>, std::less<>>;

  Result<Page> Read(const KeyRange& keys) {
    const BlockingCall blocking;
    Result<Page> page = client_.Read(keys, {.revision = revision_}, limit_.Rest()).Get();
    if (page.ok()) revision_ = page->revision;
    if (failure_.ok()) failure_ = page.status();
    return page;
  }

  const AsyncClient& client_;
  const Limit& limit_;
  int64_t revision_ = 0;  // of all reads; 0: there was none
  Keys reads_;
  Keys writes_;
  std::set<std::string> prefixes_;
  Status failure_;
};

// Pauses for up to twice as long after each conflict. The low bits of the clock keep competitors apart.
void BackOff(int conflicts, const Limit& limit) {
  constexpr int kMostDoublings = 7;
  const std::chrono::nanoseconds longest =
      std::chrono::microseconds(250 << std::min(conflicts, kMostDoublings));
  const Time now = Now();
  const auto mixed = static_cast<uint64_t>(now.time_since_epoch().count()) * 0x9e3779b97f4a7c15 >> 32;
  const std::chrono::nanoseconds pause(static_cast<int64_t>(mixed) % longest.count());
  (void)limit.Pause(pause).ok();
}

}  // namespace
}  // namespace embed

Result<int64_t> Client::Transact(const std::function<Status(Attempt&)>& body, const CallOptions& options) {
  const AsyncClient client = async();
  const embed::Limit limit = embed::Limit::Of(options);
  for (int conflicts = 0;; ++conflicts) {
    if (Status over = limit.Check(); !over.ok()) return over;
    embed::AttemptImpl attempt(client, limit);
    Status decided = body(attempt);
    if (!attempt.failure().is_compacted()) {
      if (!attempt.failure().ok()) return attempt.failure();
      if (!decided.ok()) return decided;
      // An error is never a reason to run again: the commit may have taken effect.
      const Result<std::optional<int64_t>> committed = attempt.Commit();
      if (!committed.ok()) return committed.status();
      if (committed->has_value()) return **committed;
    }
    embed::BackOff(conflicts, limit);
  }
}

}  // namespace kvd
