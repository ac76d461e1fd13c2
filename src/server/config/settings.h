// The values of kvd's flags, as settings.inc declares them. A part that depends on a flag reads it here.
//
// Thread-compatible: a value, which does not change once the member has started.
#pragma once

#include <chrono>
#include <string>
#include <vector>

#include "server/config/url.h"

namespace kvd::server {

using Duration = std::chrono::nanoseconds;

// etcd's feature gates. AllAlpha and AllBeta are already applied to the gates that they stand for.
struct FeatureGates {
  bool stop_grpc_service_on_defrag = false;
  bool initial_corrupt_check = false;
  bool compact_hash_check = false;
  bool txn_mode_write_with_shared_buffer = true;
  bool lease_checkpoint = false;
  bool lease_checkpoint_persist = false;
  bool set_member_local_addr = false;
  bool fast_lease_keep_alive = true;
  bool priority_request = false;
};

// Discovery through etcd's v3 keys.
struct DiscoveryConfig {
  using Strings = std::vector<std::string>;

#define KVD_DISCOVERY_SETTING(flag, group, status, type, field, initial, ...) \
  type field = initial;  // NOLINT(bugprone-macro-parentheses)
#define KVD_SETTING(...)
#define KVD_FLAG(...)
#include "server/config/settings.inc"
#undef KVD_DISCOVERY_SETTING
#undef KVD_SETTING
#undef KVD_FLAG
};

struct Settings {
  using Strings = std::vector<std::string>;

  FeatureGates features;

#define KVD_DISCOVERY_SETTING(...)
#define KVD_SETTING(flag, group, status, type, field, initial, ...) \
  type field = initial;  // NOLINT(bugprone-macro-parentheses)
#define KVD_FLAG(...)
#include "server/config/settings.inc"
#undef KVD_SETTING
#undef KVD_FLAG
#undef KVD_DISCOVERY_SETTING
};

inline const Settings& DefaultSettings() {
  static const auto* const defaults = new Settings();
  return *defaults;
}

}  // namespace kvd::server
