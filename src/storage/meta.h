// The store's own records in the table kMeta.
//
// Thread-safety: pure functions and values.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace kvd::storage {

inline constexpr std::string_view kStateKey = "state";          // MetaState
inline constexpr std::string_view kConfStateKey = "confState";  // as in etcd's "meta" bucket
// The compact revision of the last finished sweep (EncodeRevisionMark).
inline constexpr std::string_view kSweptRevisionKey = "sweptRevision";
// The table kLatest has all changes up to this revision (EncodeRevisionMark). Absent: it is complete.
inline constexpr std::string_view kLatestThroughKey = "latestThrough";
inline constexpr std::string_view kStorageVersionKey = "storageVersion";  // as in etcd's "meta" bucket

// The times of leases (server/lease/lease_entry.h): a row of this table, and a field in the records of the table kLease.
// They hold only together with the member's log, so etcd's files have neither.
inline constexpr std::string_view kLeaseClockKey = "leaseClock";
inline constexpr uint32_t kLeaseEndField = 100;

// Written with every batch.
struct MetaState {
  uint64_t applied_index = 0;
  uint64_t applied_term = 0;
  int64_t revision = 1;
  int64_t compact_revision = -1;
};

// A revision as 8 bytes, big-endian.
std::string EncodeRevisionMark(int64_t revision);
// False if the bytes are not a revision; *revision is then unchanged.
bool DecodeRevisionMark(std::string_view bytes, int64_t* revision);

std::string EncodeState(const MetaState& state);
// False if the bytes are not a state in the present format.
bool DecodeState(std::string_view bytes, MetaState* state);

}  // namespace kvd::storage
