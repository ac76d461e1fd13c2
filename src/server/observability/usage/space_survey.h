// Adds up the room that the keys below a prefix take, by the next part of the key, and keeps the largest parts.
// Its memory does not depend on the number of keys.
//
// Thread-compatible.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "storage/store.h"

namespace kvd::server {

class SpaceSurvey {
 public:
  // Longer names are cut. Parts that differ only behind this count as one.
  static constexpr size_t kMaxNameBytes = 512;

  struct Part {
    std::string name;  // the prefix and the next part of the keys; or a whole key that has no further part
    storage::KeySpace space;
  };

  SpaceSurvey(std::string_view prefix, size_t most) : prefix_bytes_(prefix.size()), most_(most) {}

  // REQUIRES: the keys begin with the prefix, and come in ascending order.
  void Add(std::string_view key, const storage::KeySpace& space);
  const storage::KeySpace& total() const { return total_; }
  // After the last key: up to `most` parts, the largest first.
  std::vector<Part> TakeLargest();

 private:
  void EndPart();

  const size_t prefix_bytes_;
  const size_t most_;
  storage::KeySpace total_;
  Part part_;                  // the one that the last key belongs to
  std::vector<Part> largest_;  // a heap with the smallest one in front
};

}  // namespace kvd::server
