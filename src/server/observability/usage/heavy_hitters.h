// Finds the heaviest of any number of names in bounded memory, with the space-saving algorithm (Metwally,
// Agrawal, El Abbadi, 2005): a new name replaces the lightest one when the table is full, and takes over its
// rank. Every name with more than 1/capacity of the whole weight is in the table.
//
// Thread-compatible.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_map.h"

namespace kvd::server {

// What clients did, in requests and bytes.
struct Load {
  double reads = 0;
  double writes = 0;
  double received_bytes = 0;
  double sent_bytes = 0;

  // For comparing: 4 KiB weigh as much as a request.
  double Weight() const { return reads + writes + (received_bytes + sent_bytes) / 4096; }
  Load& operator+=(const Load& more);
  Load operator*(double factor) const;
};

class HeavyHitters {
 public:
  struct Entry {
    std::string name;
    Load load;        // since the name came into the table, so never more than there was
    double rank = 0;  // at least the weight of the name
  };

  explicit HeavyHitters(size_t capacity) : capacity_(capacity) {}

  // Takes time in proportion to the capacity if the name is new and the table is full.
  void Add(std::string_view name, const Load& load);
  const std::vector<Entry>& entries() const { return entries_; }

 private:
  size_t capacity_;
  std::vector<Entry> entries_;
  absl::flat_hash_map<std::string, size_t> places_;  // in entries_
};

}  // namespace kvd::server
