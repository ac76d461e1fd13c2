// Whether a new member may get the log from its first entry. It may not in three cases:
//
// - etcd and older versions count read replicas against --max-learners when they apply old entries. They would refuse
//   additions that the cluster has accepted, and have other members than the rest, even if all replicas were removed
//   before they joined.
// - After a downgrade, the older etcd would exit at the entry with the former version.
// - kvd would refuse to serve because of v2 data that this member has dropped already (node/v2_guard.h).
//
// Thread-safety: a function of its arguments.
#pragma once

#include <optional>

#include "raft/log_view.h"
#include "raft/types.h"

namespace kvd::server {

// Judges the entries up to `applied.index`. `checked`: the `applied` of the last call, if any.
// REQUIRES: `log` starts at index 1, and has the entry at `applied.index`.
bool NewMembersNeedSnapshot(const raft::LogView& log, const raft::SnapshotMeta& applied,
                            const std::optional<raft::SnapshotMeta>& checked = std::nullopt);

}  // namespace kvd::server
