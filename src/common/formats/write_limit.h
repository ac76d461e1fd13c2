// A limit for writes, and how it is stored: as an ordinary key, so that a member of etcd takes part in a cluster with
// limits. A limit is for the keys with a prefix, or for one user.
//
//   /_kvd/limits//tenant-a/    {"max_bytes":1073741824,"writes_per_second":500}
//   /_kvd/user-limits/alice    {"writes_per_second":500,"bytes_per_second":1048576}
//
// A reader ignores the fields that it does not know, so an older member enforces the rest of a limit.
//
// Thread-safety: pure functions.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/strings.h"

namespace kvd {

struct WriteLimit {
  // The prefix, or the name of the user, follows these.
  static constexpr std::string_view kPrefixKeys = "/_kvd/limits/";
  static constexpr std::string_view kUserKeys = "/_kvd/user-limits/";
  static constexpr std::array<std::string_view, 2> kKeys = {kPrefixKeys, kUserKeys};
  // A further limit below one of kKeys is refused. Limits that are stored all the same are in force.
  static constexpr size_t kMostLimits = 100;
  // Of key and value together. A longer record is not a limit.
  static constexpr size_t kMostBytes = 4096;

  std::string prefix = {};  // of the keys; unused if there is a user
  std::string user = {};
  int64_t max_bytes = 0;  // of keys, values and metadata (server/features/limits/space_rule.h); 0: no limit
  int64_t writes_per_second = 0;  // keys that are put; 0: no limit
  int64_t bytes_per_second = 0;   // of their records; 0: no limit

  friend bool operator==(const WriteLimit&, const WriteLimit&) = default;
};

// True for the keys that store limits. No limit holds for them, so that limits can always be changed.
inline bool StoresLimit(std::string_view key) {
  return key.starts_with(WriteLimit::kPrefixKeys) || key.starts_with(WriteLimit::kUserKeys);
}

inline std::string KeyOf(const WriteLimit& limit) {
  return limit.user.empty() ? base::StrCat(WriteLimit::kPrefixKeys, limit.prefix)
                            : base::StrCat(WriteLimit::kUserKeys, limit.user);
}

std::string ValueOf(const WriteLimit& limit);

// Returns nothing if the key or the value is not valid for a limit. Members enforce exactly the valid ones.
std::optional<WriteLimit> ParseLimit(std::string_view key, std::string_view value);

}  // namespace kvd
