// Counts the limits, and refuses a request that would store more than WriteLimit::kMostLimits of one kind.
//
// The count has the stored limits and those in requests that this member has proposed. The decision is made
// before the log, because an entry must have the same effect on members that do not count.
//
// Thread-safe.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "base/mutex.h"
#include "server/requests/request_view.h"

namespace kvd::server {

// False if this put or transaction certainly does not write a limit. It is fast, and does not allocate.
bool MayPutLimit(const RequestView& request);

class LimitKeys {
 public:
  // Whether the store has a valid limit under this key.
  void SetStored(const std::string& key, bool stored);

  // Reserves places for the limits that a put or a transaction writes, and returns their keys for Release.
  // Returns nothing if they are too many.
  std::optional<std::vector<std::string>> Reserve(const RequestView& request);
  // The request has ended.
  void Release(const std::vector<std::string>& keys);

 private:
  struct Branch;
  bool Fits(const Branch& branch) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  base::Mutex mutex_;
  std::set<std::string> stored_ ABSL_GUARDED_BY(mutex_);
  std::multiset<std::string> reserved_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::server
