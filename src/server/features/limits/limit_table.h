// The limits that are in force, arranged so that those of a write are found in O(log n).
//
// Thread-safety: immutable. Ownership: shares the accounts.
#pragma once

#include <memory>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "server/features/limits/limit_account.h"

namespace kvd::server {

class LimitTable {
 public:
  // REQUIRES: the limits for prefixes ascend by prefix.
  explicit LimitTable(std::vector<std::shared_ptr<LimitAccount>> accounts = {});

  const std::vector<std::shared_ptr<LimitAccount>>& accounts() const { return accounts_; }
  bool has_users() const { return !by_user_.empty(); }
  // Visits the limits of a write. `user` is empty if the writer has not logged in.
  void VisitCovering(std::string_view user, std::string_view key,
                     absl::FunctionRef<void(LimitAccount&)> visit) const;

 private:
  struct Prefix {
    std::string_view prefix;
    LimitAccount* account;
    int outer;  // the place of the longest other prefix that this one begins with, or -1
  };
  // The longest prefix of `key` among the prefix at `place` and its outer ones, or -1.
  int Longest(int place, std::string_view key) const;

  std::vector<std::shared_ptr<LimitAccount>> accounts_;
  std::vector<Prefix> prefixes_;
  absl::flat_hash_map<std::string_view, LimitAccount*> by_user_;
};

}  // namespace kvd::server
