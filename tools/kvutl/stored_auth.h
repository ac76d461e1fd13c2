// Tells whether authentication is on in stored data, so that a salvage or a restore does not turn it off unasked.
//
// Thread-safety: functions of their arguments. They block, and change no data.
#pragma once

#include <string>

#include "absl/status/status.h"
#include "server/archive/recovery_plan.h"
#include "server/recovery/restoration.h"
#include "storage/store.h"

namespace kvd::utl {

bool HasAuthOn(const storage::Store& store);

// For a restore in place. Errors: kFailedPrecondition if authentication is on in the data that it replaces, and off in
// the source. Data that cannot be read are no error here: the restore itself reports them.
absl::Status CheckBackupKeepsAuth(const std::string& path, const server::RestoreRequest& request);
// The same for a state of an archive. If authentication is on in the old data, it takes a replay of the archive.
absl::Status CheckArchiveKeepsAuth(server::archive::Target& from, const server::archive::Wanted& wanted,
                                   const server::RestoreRequest& request);

}  // namespace kvd::utl
