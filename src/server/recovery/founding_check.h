// Keeps members without data from founding a cluster whose data are in their archive, or were renamed. The
// empty cluster would serve without authentication, and become the newest state of that archive.
//
// Thread-safety: functions of their arguments. They block on the target.
#pragma once

#include <cstdint>

#include "server/archive/target.h"
#include "server/config/config.h"

namespace kvd::server {

// Errors: kFailedPrecondition if a restore or the recipe for a lost disk has left data in the data directory.
absl::Status CheckNoRenamedData(const Config& config, base::FileSystem& fs);

// Errors: kFailedPrecondition, with the commands that help, if the archive has the data of any cluster,
// unless the cluster with this ID awaits the first start of this member. A target that cannot be listed gives
// only a warning, because no start depends on the archive.
absl::Status CheckArchiveBeforeFounding(const Config& config, archive::Target& target, uint64_t cluster_id,
                                        uint64_t member_id);
// The same for --backup-to, if it is set. An object store has a few seconds to respond. A volume that hangs
// blocks the call.
absl::Status CheckArchiveBeforeFounding(const Config& config, base::FileSystem& fs, uint64_t cluster_id,
                                        uint64_t member_id);

}  // namespace kvd::server
