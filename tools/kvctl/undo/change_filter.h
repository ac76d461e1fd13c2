// The flags with which `history` leaves changes out.
//
// Thread-compatible.
#pragma once

#include <set>

#include "flag_set.h"
#include "undo/journal.h"

namespace kvd::ctl::undo {

// "create", "update" or "delete".
std::string_view KindOf(const Change& change);

class ChangeFilter {
 public:
  void Define(FlagSet& flags);
  // Errors: kInvalidArgument.
  absl::Status Parse();
  bool needs_times() const { return !since_text_.empty() || !until_text_.empty(); }
  bool needs_roots() const { return !resources_.empty(); }
  bool is_set() const { return needs_times() || !kinds_.empty(); }
  // `root`: that of the key, as in kubernetes/keys.h. A change whose time may be in the interval passes.
  bool Passes(std::string_view root, const Change& change, const std::optional<ChangeTime>& time) const;

 private:
  std::string since_text_, until_text_;
  std::vector<std::string> kinds_;
  WallTime since_ = INT64_MIN, until_ = INT64_MAX;
  std::set<std::string, std::less<>> changes_, resources_;
};

}  // namespace kvd::ctl::undo
