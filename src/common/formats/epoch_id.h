// The ID of a cluster epoch (server/membership/epoch.h). Members send it to each other and to `kvctl`.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>

namespace kvd {

// The upper half of an epoch's ID is its generation. A new cluster has generation 1, and each restore and
// each --force-new-cluster raises it. The lower half has the bit kNamedLate and 31 random bits. 0 means no
// ID.
//
// kNamedLate is set if the cluster served clients before its epoch had an ID, for example while it ran etcd.
inline constexpr uint64_t kNamedLate = uint64_t{1} << 31;
inline constexpr uint32_t kLastGeneration = 0xffffff;
constexpr uint64_t MakeEpochId(uint32_t generation, bool named_late, uint64_t random) {
  return (uint64_t{generation} << 32) | (named_late ? kNamedLate : 0) | (random & (kNamedLate - 1));
}
constexpr uint32_t GenerationOf(uint64_t epoch) {
  return static_cast<uint32_t>(epoch >> 32);
}

}  // namespace kvd
