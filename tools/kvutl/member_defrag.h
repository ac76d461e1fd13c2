// Frees the disk space of compacted revisions in the database of a member that does not run. A member that was killed
// can have a compaction only in its log, or half done. That compaction is finished first.
//
// Thread-safety: a function of its argument. It blocks.
#pragma once

#include "absl/status/status.h"
#include "offline_member.h"

namespace kvd::utl {

// Closes the store. REQUIRES: the member was opened with Needs::sweeps. Errors: kFailedPrecondition if only the running
// member can finish a compaction; kCancelled after a signal; those of the store.
absl::Status DefragmentMember(OfflineMember& member);

}  // namespace kvd::utl
