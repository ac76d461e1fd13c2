// A cluster epoch is the life of a cluster between two recoveries. It begins when the cluster is created, is
// restored, or starts with --force-new-cluster.
//
// The cluster ID follows from URLs and a token, so a restored cluster can have the same ID as the original.
// Members therefore send each other the ID of their epoch in a greeting, and exchange Raft messages only
// within one epoch (docs/decisions/0025-history-identity.md).
//
// Thread-safety: pure functions and values.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "common/formats/epoch_id.h"
#include "server/membership/reserved_ids.h"

namespace kvd::server {

// The ID is stored in the replicated state as a lease, which members of every version keep. The lease's ID is
// "kvd-h" and the generation, so only the first grant of a generation succeeds. Its TTL, at least 31 years,
// carries the lower half.
inline constexpr int64_t kLeastEpochTtlSeconds = 1'000'000'000;
constexpr bool IsEpochLease(int64_t lease) {
  return lease > kEpochLeases && lease <= kEpochLeases + kLastGeneration;
}
constexpr int64_t LeaseOfGeneration(uint32_t generation) {
  return kEpochLeases + generation;
}
constexpr int64_t TtlOfEpoch(uint64_t epoch) {
  return kLeastEpochTtlSeconds + static_cast<int64_t>(epoch & 0xffffffff);
}
// 0 if this is not the lease of an epoch.
constexpr uint64_t EpochOfLease(int64_t lease, int64_t granted_ttl_s) {
  if (!IsEpochLease(lease)) return 0;
  return (static_cast<uint64_t>(lease - kEpochLeases) << 32) |
         (static_cast<uint64_t>(granted_ttl_s - kLeastEpochTtlSeconds) & 0xffffffff);
}

// What a member stores about its epoch. The default values stand for data that were written without this
// record.
struct EpochState {
  uint64_t id = 0;  // 0: not known yet
  // An initial member and a restored member store a hash of the data that they began with, and the generation
  // that follows from those data. Both are 0 for a member that has joined.
  uint64_t origin = 0;
  uint32_t first_generation = 0;
  // The member has not yet published itself from this data directory.
  bool blank = false;
  friend bool operator==(const EpochState&, const EpochState&) = default;
};
// One line of text with a checksum. Decode returns nothing for a damaged one.
std::string EncodeEpochState(const EpochState& state);
std::optional<EpochState> DecodeEpochState(std::string_view text);

// What a member tells another member about itself before they exchange Raft messages.
struct Greeting {
  uint64_t id = 0;
  uint64_t origin = 0;
  bool blank = false;
  bool replaying = false;    // it may still find its ID in its log
  bool knows_you = false;    // its log says that the other member has published itself
  bool removed_you = false;  // its cluster has removed the other member
  friend bool operator==(const Greeting&, const Greeting&) = default;
};
// Words such as "id=1a2b origin=3c blank". Decode skips unknown words, and returns nothing for a bad number.
std::string EncodeGreeting(const Greeting& greeting);
std::optional<Greeting> DecodeGreeting(std::string_view text);

enum class Kinship {
  kSame,
  kUndecided,    // ask again soon
  kOtherEpoch,   // the IDs differ, or one member's data are older than the other's epoch
  kOtherOrigin,  // the members began with different data
  kOwnLogLost,   // this member has run before, from a data directory that it no longer has
  kPeerLogLost,
};
// Both members come to the same result, apart from the direction of a lost log.
Kinship CompareGreetings(const Greeting& own, const Greeting& peer);

}  // namespace kvd::server
