// Spreads the bits of a number, so that a sum of such numbers is a hash of a set. Members compare these sums, so
// the function must never change.
//
// Thread-safety: a pure function.
#pragma once

#include <cstdint>

namespace kvd::base {

// The finalizer of SplitMix64. Different arguments give different results, and 0 gives 0.
constexpr uint64_t MixBits(uint64_t x) {
  x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9;
  x = (x ^ (x >> 27)) * 0x94d049bb133111eb;
  return x ^ (x >> 31);
}

// The hash of a sequence that has the hash `hash`, followed by `value`.
constexpr uint64_t MixNext(uint64_t hash, uint64_t value) {
  return MixBits(MixBits(hash + 0x9e3779b97f4a7c15) + value);
}

}  // namespace kvd::base
