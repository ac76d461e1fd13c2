#include "server/replica/limits/limit_keys.h"

#include <algorithm>
#include <array>
#include <cstring>

#include "base/key_interval.h"
#include "etcdserverpb/rpc.pb.h"
#include "server/replica/limits/write_limit.h"
#include "server/requests/kv_requests.h"
#include "server/requests/txn_codec.h"

namespace kvd::server {

// What one branch of a transaction does to limits. Its views point into the request.
struct LimitKeys::Branch {
  void AddPut(std::string_view key, std::string_view value) {
    if (StoresLimit(key) && ParseLimit(key, value)) puts.push_back(key);
  }
  // Both branches of a nested transaction may run: all their puts count, and none of their deletions. The gate
  // has refused transactions that are nested too deeply.
  void Add(const google::protobuf::RepeatedPtrField<etcdserverpb::RequestOp>& operations, bool is_nested) {
    for (const etcdserverpb::RequestOp& operation : operations) {
      if (operation.has_request_put()) {
        AddPut(operation.request_put().key(), operation.request_put().value());
      } else if (operation.has_request_txn()) {
        Add(operation.request_txn().success(), true);
        Add(operation.request_txn().failure(), true);
      } else if (operation.has_request_delete_range() && !is_nested) {
        const etcdserverpb::DeleteRangeRequest& range = operation.request_delete_range();
        deletions.push_back(base::KeyInterval::FromRequest(range.key(), range.range_end()));
      }
    }
  }
  bool Deletes(std::string_view key) const {
    return std::any_of(deletions.begin(), deletions.end(),
                       [key](const base::KeyInterval& keys) { return keys.Contains(key); });
  }

  std::vector<std::string_view> puts;  // keys of valid limits
  std::vector<base::KeyInterval> deletions;
};

bool MayPutLimit(RequestField field, std::string_view request) {
  if (field == RequestField::kPut) {
    storage::PutArgs put;
    return ReadPut(request, &put) && StoresLimit(put.key);
  }
  constexpr std::string_view kCommon = "/_kvd/";
  static_assert(WriteLimit::kPrefixKeys.starts_with(kCommon) && WriteLimit::kUserKeys.starts_with(kCommon));
  return !request.empty() &&
         memmem(request.data(), request.size(), kCommon.data(), kCommon.size()) != nullptr;
}

void LimitKeys::SetStored(const std::string& key, bool stored) {
  base::MutexLock lock(mutex_);
  if (stored) {
    stored_.insert(key);
  } else {
    stored_.erase(key);
  }
}

std::optional<std::vector<std::string>> LimitKeys::Reserve(
    RequestField field, std::string_view request, absl::FunctionRef<bool(std::string_view key)> may_write) {
  std::array<Branch, 2> branches;
  storage::PutArgs put;
  etcdserverpb::TxnRequest txn;
  if (field == RequestField::kPut && ReadPut(request, &put)) {
    branches[0].AddPut(put.key, put.value);
  } else if (field == RequestField::kTxn && ParseTxn(request, &txn)) {
    branches[0].Add(txn.success(), false);
    branches[1].Add(txn.failure(), false);
  }
  std::vector<std::string> keys;
  for (const Branch& branch : branches) {
    for (const std::string_view key : branch.puts) keys.emplace_back(key);
  }
  if (keys.empty() || !std::all_of(keys.begin(), keys.end(), may_write)) return std::vector<std::string>();
  base::MutexLock lock(mutex_);
  if (!Fits(branches[0]) || !Fits(branches[1])) return std::nullopt;
  reserved_.insert(keys.begin(), keys.end());
  return keys;
}

bool LimitKeys::Fits(const Branch& branch) const {
  for (const std::string_view kind : WriteLimit::kKeys) {
    std::set<std::string_view> after;
    for (const std::string_view key : branch.puts) {
      if (key.starts_with(kind) && !stored_.contains(std::string(key))) after.insert(key);
    }
    if (after.empty()) continue;  // a limit can be changed even if there are too many
    for (const std::string& key : stored_) {
      if (key.starts_with(kind) && !branch.Deletes(key)) after.insert(key);
    }
    for (const std::string& key : reserved_) {
      if (key.starts_with(kind)) after.insert(key);
    }
    if (after.size() > WriteLimit::kMostLimits) return false;
  }
  return true;
}

void LimitKeys::Release(const std::vector<std::string>& keys) {
  base::MutexLock lock(mutex_);
  for (const std::string& key : keys) reserved_.erase(reserved_.find(key));
}

}  // namespace kvd::server
