// Chooses the endpoint from which `snapshot save` takes its backup.
//
// Thread-safety: as Client. It blocks.
#pragma once

#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client.h"

namespace kvd::ctl {

struct BackupSource {
  std::string endpoint;
  absl::Status quorum;  // OK: it has all that was committed when the choice began; else why that is unknown
  bool is_corrupt = false;  // it has the alarm CORRUPT, and is the only endpoint
};

// The first endpoint that confirms a quorum within `limit`, or else the one that has applied most. Of several
// endpoints, those with the alarm CORRUPT are left out. Errors: none can be used; they belong to different
// clusters or epochs; the login fails.
absl::StatusOr<BackupSource> ChooseBackupSource(Client& client, const GlobalOptions& options,
                                                absl::Duration limit);

}  // namespace kvd::ctl
