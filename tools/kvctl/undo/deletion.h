// Finds the state that --before-delete means.
//
// A namespace is deleted from the revision on at which it gets its deletionTimestamp. For other selections, the
// last deletion is the last series of revisions that delete keys, or give objects a deletionTimestamp
// (undo/deletion_series.h).
//
// Thread-safety: a function of its arguments. It takes long.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "undo/journal.h"
#include "undo/source.h"

namespace kvd::ctl::undo {

// The state to which keys go back.
struct Ancestry {
  std::deque<Journal> journals;  // `state` points into them
  State state;
  int64_t revision = 0;
  std::string reason;  // for the plan: "before the deletion of 3 keys in revision 8"; may be empty
  std::vector<std::string> warnings;
};

// `without_lease`: the user wants keys whose lease has gone. Errors: those of the source and the cluster; kNotFound
// without a deletion; kDataLoss if a later one may be in a gap of the source; kFailedPrecondition if the result
// depends on whether keys have expired or were deleted.
absl::Status FindStateBeforeDeletion(const SourceContext& context, Source& source, bool without_lease,
                                     Ancestry& past);

}  // namespace kvd::ctl::undo
