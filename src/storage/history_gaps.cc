#include "storage/history_gaps.h"

#include <algorithm>
#include <string_view>

namespace kvd::storage {

// Revision 1 is that of the empty store, and has no record.
HistoryGaps::HistoryGaps(Engine& engine, int64_t after)
    : engine_(engine), after_(std::max(after, int64_t{1})), last_{after_, 0} {}

bool HistoryGaps::Next(Revision revision) {
  if (revision.main <= after_) return true;
  const bool follows =
      revision == Revision{last_.main, last_.sub + 1} || revision == Revision{last_.main + 1, 0};
  if (!follows) {
    if (HasSuccessor(revision)) return false;
    if (first_missing_ == 0) first_missing_ = std::min(revision.main, last_.main + 1);
  }
  last_ = revision;
  return true;
}

bool HistoryGaps::Finish(int64_t current_revision) {
  return last_.main >= current_revision && !HasSuccessor({last_.main + 1, 0});
}

bool HistoryGaps::Exists(Revision revision) const {
  const auto ignore = [](std::string_view) {};
  return engine_.Get(RevisionTableKey(revision, /*tombstone=*/false), ignore) ||
         engine_.Get(RevisionTableKey(revision, /*tombstone=*/true), ignore);
}

bool HistoryGaps::HasSuccessor(Revision before) const {
  if (last_.main > after_ && Exists({last_.main, last_.sub + 1})) return true;
  const Revision next{last_.main + 1, 0};
  return next < before && Exists(next);
}

}  // namespace kvd::storage
