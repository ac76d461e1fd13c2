// Moves an iterator to a key that is probably near, without the cost of a seek.
#pragma once

#include <string_view>

#include "storage/engine/engine.h"

namespace kvd::storage {

// A seek takes about as long as this many steps, over other keys or over deleted ones.
inline constexpr int kStepsPerSeek = 32;

// True if the iterator is at `key` or behind it after at most kStepsPerSeek steps. The iterator may be null, and stays
// within one table. `key` lacks the table's prefix.
inline bool StepTo(EngineIterator* iterator, std::string_view key) {
  for (int steps = 0; iterator != nullptr && iterator->Valid(); ++steps) {
    if (iterator->key().substr(1) >= key) return true;
    if (steps == kStepsPerSeek) break;
    iterator->Next();
  }
  return false;
}

}  // namespace kvd::storage
