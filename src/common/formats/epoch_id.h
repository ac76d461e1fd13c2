// The ID of a history, which members tell each other and their clients.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>

namespace kvd {

// A history's ID has a generation in its upper half. The generation is 1 after a founding, and rises with each
// restore and each --force-new-cluster. The lower half has the bit kNamedLate and 31 random bits. 0 is no ID.
//
// kNamedLate: members served before the history had its ID, because they were of etcd or of an earlier kvd.
inline constexpr uint64_t kNamedLate = uint64_t{1} << 31;
inline constexpr uint32_t kLastGeneration = 0xffffff;
constexpr uint64_t MakeEpochId(uint32_t generation, bool named_late, uint64_t random) {
  return (uint64_t{generation} << 32) | (named_late ? kNamedLate : 0) | (random & (kNamedLate - 1));
}
constexpr uint32_t GenerationOf(uint64_t epoch) {
  return static_cast<uint32_t>(epoch >> 32);
}

}  // namespace kvd
