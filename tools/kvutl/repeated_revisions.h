// Tells the operator if a restore may use revisions again, and which flags avoid that.
//
// The raise of the revision must be the same on all machines. So what only one machine shows cannot change it,
// and the operator has to pass the value.
//
// Thread-safety: functions of their arguments.
#pragma once

#include <optional>

#include "absl/status/status.h"
#include "new_member.h"
#include "server/archive/restored_revision.h"
#include "server/disk/restored_member.h"

namespace kvd::utl {

// To be called before the new directory is published. `choice`: nothing for a restore from a file. Logs its
// warnings. Errors: kFailedPrecondition if the operator gave no raise, and the member's former directory has
// higher revisions.
absl::Status CheckRepeatedRevisions(const NewMemberFlags& member, const server::RestoredIdentity& identity,
                                    const server::RestoredRevisions& revisions,
                                    const std::optional<server::archive::RaiseChoice>& choice);

}  // namespace kvd::utl
