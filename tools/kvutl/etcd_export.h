// Writes the data directory of an etcd member from that of a kvd member: the way back to etcd. The member
// keeps its name, its IDs, its term and vote, and everything in its database and log, so etcd can start on
// the new directory in place of kvd, beside members of either kind.
//
// Thread-safety: a function of its arguments.
#pragma once

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "offline_member.h"
#include "server/disk/snapshot_file.h"
#include "server/membership/version.h"
#include "server/recovery/restore/staged_directory.h"

namespace kvd::utl {

// `etcd`: the oldest version that is to start on the directory.
// REQUIRES: target.Begin() was OK. Errors: kDataLoss if the log does not reach the database; those of `go_on`
// and of the file system.
absl::Status ExportToEtcd(OfflineMember& member, const server::Version& etcd, server::StagedDirectory& target,
                          server::GoOn go_on);

// What the operator must know before etcd starts on the export of this member. Each is a line without its newline.
std::vector<std::string> ExportWarnings(OfflineMember& member);

}  // namespace kvd::utl
