// When a changed rule for applying log entries takes effect.
//
// All members of a cluster must get the same result from an entry, also while some of them run an older
// version. So a version that changes a rule gives the change a number, its apply level, and keeps to the old
// rule until the level is in force. The leader puts a level into force with a log entry once every member has
// the level, and ends it when a member without it joins (ClusterVersion). docs/decisions/0017-apply-levels.md
// tells how to add a level.
//
// A level is in force while the lease with its ID exists. Every version of kvd and etcd keeps leases and
// passes them on in snapshots, so no member loses the level. A lease costs no revision, and this one has no
// keys. Clients of this version do not see it.
#pragma once

#include <cstdint>

#include "server/membership/reserved_ids.h"

namespace kvd::server {

// The rules that have changed.
enum class ApplyLevel : int {
  kNone = 0,
  // UserAdd and RoleAdd refuse a name that is too long for a snapshot (kMaxNameBytes).
  kLimitedNames = 1,
};
// The newest level of this version.
inline constexpr int kNewestApplyLevel = static_cast<int>(ApplyLevel::kLimitedNames);
// No version will have more.
inline constexpr int kMostApplyLevels = 100;
// The level that members of etcd have: up to here the new rules are those of etcd, or are about entries at
// which etcd stops anyway.
inline constexpr int kApplyLevelOfEtcd = 1;

constexpr int64_t LeaseOfApplyLevel(int level) {
  return kApplyLevelLeases + level;
}

}  // namespace kvd::server
