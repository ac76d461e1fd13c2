// What a failover (node/cluster/failover.h) changes in the start and the stop of a member.
//
// Thread-safety: functions of their arguments; they block. Errors: those of the file system.
#pragma once

#include <vector>

#include "server/config/config.h"
#include "server/disk/member_disk.h"
#include "server/node/cluster/failover.h"

namespace kvd::server {

// The settings to run with. A chosen member starts as with --force-new-cluster, and is a voter from then on.
absl::StatusOr<Config> AfterFailover(Config config, base::FileSystem& fs);
// The settings with which a member without data finds its cluster. A survivor asks only the successor.
absl::StatusOr<Config> ForRejoining(Config config, base::FileSystem& fs);

// Applies the whole log of a forced member, raises the revision beyond all that the old history can reach, and closes
// `state`. It can be repeated after a crash.
absl::Status RaiseForFailover(MemberDisk::State state, base::Clock& clock);
// The last step of each start.
absl::Status FinishFailover(const Config& config, base::FileSystem& fs);

// After a stop: sets the data aside if the next start is to join again. A removed member with a cluster file keeps
// them instead, and gets the empty file member/removed, which bars its start. `members`: the last known ones.
absl::Status SetAsideToRejoin(const Config& config, base::FileSystem& fs, bool was_removed,
                              const std::vector<Member>& members);

}  // namespace kvd::server
