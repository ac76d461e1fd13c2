#include "server/features/limits/limit_keys.h"

#include <algorithm>
#include <array>
#include <cstring>

#include "base/key_interval.h"
#include "common/formats/write_limit.h"

namespace kvd::server {

// What one branch of a transaction does to limits. Its views point into the request.
struct LimitKeys::Branch {
  void AddPut(std::string_view key, std::string_view value) {
    if (StoresLimit(key) && ParseLimit(key, value)) puts.push_back(key);
  }
  // Both branches of a nested transaction may run: all their puts count, and none of their deletions.
  void Add(const storage::TxnOps& operations, bool is_nested) {
    for (const storage::TxnOp& operation : operations) {
      if (const storage::PutArgs* put = operation.put()) {
        AddPut(put->key, put->value);
      } else if (const storage::TxnArgs* nested = operation.txn()) {
        Add(nested->success, true);
        Add(nested->failure, true);
      } else if (const storage::DeleteRangeArgs* range = operation.delete_range();
                 range != nullptr && !is_nested) {
        deletions.push_back(base::KeyInterval::FromRequest(range->key, range->range_end));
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

bool MayPutLimit(const RequestView& request) {
  if (request.put() != nullptr) return StoresLimit(request.put()->key);
  const std::string_view bytes = request.bytes();
  constexpr std::string_view kCommon = "/_kvd/";
  static_assert(WriteLimit::kPrefixKeys.starts_with(kCommon) && WriteLimit::kUserKeys.starts_with(kCommon));
  return !bytes.empty() && memmem(bytes.data(), bytes.size(), kCommon.data(), kCommon.size()) != nullptr;
}

void LimitKeys::SetStored(const std::string& key, bool stored) {
  base::MutexLock lock(mutex_);
  if (stored) {
    stored_.insert(key);
  } else {
    stored_.erase(key);
  }
}

std::optional<std::vector<std::string>> LimitKeys::Reserve(const RequestView& request) {
  std::array<Branch, 2> branches;
  if (const storage::PutArgs* put = request.put()) {
    branches[0].AddPut(put->key, put->value);
  } else if (const storage::TxnArgs* txn = request.txn()) {
    branches[0].Add(txn->success, false);
    branches[1].Add(txn->failure, false);
  }
  std::vector<std::string> keys;
  for (const Branch& branch : branches) {
    for (const std::string_view key : branch.puts) keys.emplace_back(key);
  }
  if (keys.empty()) return std::vector<std::string>();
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
