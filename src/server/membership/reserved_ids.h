// IDs that members use for their own state in the log. All begin with "kvd-". Members of every version, and etcd, keep
// such leases; for clients they do not exist. An ID that a member draws for a client begins with two bytes of its own
// ID and the time, so a collision is very unlikely.
//
// Thread-safety: constants and pure functions.
#pragma once

#include <cstdint>

namespace kvd::server {

inline constexpr int64_t kReservedIds = int64_t{0x6b76642d}
                                        << 32;  // also of marks (replica/comparison_mark.h)
inline constexpr int64_t kEpochLeases = kReservedIds | 0x68000000;  // "h" and the generation (epoch.h)
inline constexpr int64_t kApplyLevelLeases =
    kReservedIds | 0x6c760000;  // "lv" and the level (replica/apply_level.h)
// "t" and a number. No lease has these IDs; they carry values in a log entry (lease/lease_entry.h).
inline constexpr int64_t kLeaseTimeIds = kReservedIds | 0x74000000;
inline constexpr int64_t kFenceLeases =
    kReservedIds | 0x80000000;  // and 31 bits of the member (replica/fence.h)

constexpr bool IsReservedLease(int64_t id) {
  return id >> 32 == kReservedIds >> 32;
}
constexpr bool IsFenceLease(int64_t id) {
  return id >> 31 == kFenceLeases >> 31;
}

}  // namespace kvd::server
