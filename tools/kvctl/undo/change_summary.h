// What `history --summary` shows: who has written how much, and where.
//
// Thread-compatible.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "output/tree.h"
#include "undo/journal.h"

namespace kvd::ctl::undo {

class ChangeSummary {
 public:
  // In the order of the revisions. `managers` and `root` are those of Kubernetes, and may be empty.
  void Add(const Change& change, const std::optional<ChangeTime>& time, const std::string& managers,
           std::string_view root);

  // Each list has the `most` entries with the largest share of the writes or of the bytes.
  Node Tree(size_t most) const;
  std::string Text(size_t most) const;

 private:
  struct Sum {
    int64_t writes = 0;  // puts and deletions of keys
    int64_t bytes = 0;   // of their keys and values
  };
  using Sums = std::map<std::string, Sum>;

  Node Largest(std::string_view name, const Sums& sums, size_t most) const;

  Sum total_;
  Sums users_, managers_, roots_, prefixes_;
  int64_t first_revision_ = 0, last_revision_ = 0;
  int64_t without_time_ = 0;  // writes whose time is not known exactly
};

}  // namespace kvd::ctl::undo
