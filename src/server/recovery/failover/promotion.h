// Makes the chosen member of a failover the only voter of a new cluster epoch, in its next start (decision
// 48).
//
// Thread-safety: functions of their arguments. They block, and are called before the member runs.
#pragma once

#include "server/archive/format.h"
#include "server/bootstrap/bootstrap.h"
#include "server/disk/member_disk.h"
#include "server/recovery/failover_record.h"

namespace kvd::server {

// The event by which --force-new-cluster chooses the member `own`, as `kvctl failover` would.
failover_event::Chosen ChosenByForce(const RemoteMember& own, const std::vector<Member>& members,
                                     const storage::Store& store);

// Opens the data of a chosen member, applies its whole log, and records whom it supersedes. Unless the start
// is forced, it also raises the revision and the term. It can be repeated after a crash. `committed` is the
// commit index at which --force-new-cluster has chosen the member in this start, or 0.
// Errors: those of MemberDisk::Open and of the file system.
absl::StatusOr<MemberDisk::State> OpenAndPromote(const Config& config, const FailoverRecord& chosen,
                                                 MemberDisk& disk, raft::Index committed,
                                                 archive::WallTime now);

}  // namespace kvd::server
