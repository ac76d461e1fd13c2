// Tells the operator if a restore on each machine may use revisions again, and which flags avoid that.
//
// The raise of the revision must be the same on all machines. The old data of a restore in place differ by
// far less than a step, so they can choose it. For what only one machine shows, the operator has to pass the
// value.
//
// Thread-safety: functions of their arguments.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "server/recovery/replay/restored_revision.h"
#include "server/recovery/restore/restored_member.h"

namespace kvd::server {

// The flags that ask for this raise, which is above 0.
std::string RaiseFlags(int64_t raise);

// The raise of the revision `in_backup` for this place. The other arguments are those of the function below.
// Errors: as archive::RaiseBeyond.
absl::StatusOr<int64_t> RaiseFor(const StagedDirectory& target, std::optional<int64_t> given_raise,
                                 const std::optional<archive::RaiseChoice>& choice, int64_t in_backup);

// To be called before the new directory is published. `given_raise`: nothing if the restore has chosen.
// `choice`: nothing for a restore from a file. Logs its warnings.
// Errors: kFailedPrecondition if the operator gave no raise, and the member's former directory has
// higher revisions. In place, also if a given raise above 0 is too small, or nothing shows the old revision.
absl::Status CheckRepeatedRevisions(const StagedDirectory& target, std::optional<int64_t> given_raise,
                                    const RestoredIdentity& identity, const RestoredRevisions& revisions,
                                    const std::optional<archive::RaiseChoice>& choice);

}  // namespace kvd::server
