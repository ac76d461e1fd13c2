// Finds out, without writing, whether a member can write the files that its settings name.
//
// Thread-safety: functions of their arguments; they block on the disk. Errors: kPermissionDenied and
// kInvalidArgument, with the system's text.
#pragma once

#include <string>

#include "absl/status/status.h"
#include "server/config/config.h"

namespace kvd::server {

// Checks the data directory, the directory of the log, the files in both, and the audit log.
absl::Status CheckPaths(const Config& config);

// Checks a file of --log-outputs. Its directories may be missing, because the log creates them.
absl::Status CheckLogFile(const std::string& file);

// Whether `file` can be created once the data directory exists. The error does not name the path.
absl::Status CheckCanCreate(const Config& config, const std::string& file);

}  // namespace kvd::server
