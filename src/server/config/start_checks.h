// The checks of a start that rest on a guess, and that --skip-start-checks therefore turns into warnings
// (decision 26).
//
// Thread-safety: functions of their arguments.
#pragma once

#include "absl/status/status.h"
#include "server/config/config.h"

namespace kvd::server {

enum class StartCheck {
  kMember,        // the data directory seems to be that of another member
  kCluster,       // it seems to be that of another cluster, or all addresses have changed
  kBootstrapped,  // the member would found a cluster, although one runs on its machines
  kVersions,      // another member seems too old or too new
  kCorruption,    // the data differ from those of another member
  kLostLog,       // the member has exited because a leader counted on entries that its log lacks
  kLeader,        // --force-new-cluster or a recovery, although the other voters have a leader
  kArchive,       // the member would found an empty cluster, although the archive has data
};

// Errors: kInvalidArgument if --skip-start-checks has an unknown name.
absl::Status ValidateSkippedChecks(const Config& config);

bool IsSkipped(const Settings& settings, StartCheck check);
// Takes the result of a check. If the check has failed and is skipped, logs a warning and returns OK. If it is not
// skipped, adds the flag that skips it to the error. kCancelled is returned as it is.
absl::Status UnlessSkipped(const Config& config, StartCheck check, const absl::Status& result);

}  // namespace kvd::server
