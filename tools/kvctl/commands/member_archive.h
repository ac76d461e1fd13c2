// Finds the archive for a command that was given no --from.
//
// Thread-compatible.
#pragma once

#include "archive_flags.h"
#include "command.h"

namespace kvd::ctl {

// Asks a member for its archive, and sets `archive` to it. If the member names none, `archive` stays as it is. Either way, a
// line on stderr tells the user. Errors: those of the call and of the archive, and if it has nothing of the member's cluster.
Exit AskMemberForArchive(Session& session, ArchiveFlags& archive);

}  // namespace kvd::ctl
