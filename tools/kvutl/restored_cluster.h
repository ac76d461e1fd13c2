// The members and the ID of the cluster that a restore makes on a machine with a cluster file. Each machine decides
// alone, so they come from what all machines share: the archive, else the member's old data, else the file.
//
// Thread-safety: functions of their arguments. They block.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/config/cluster_file.h"
#include "server/config/config.h"
#include "server/restore/restored_member.h"

namespace kvd::utl {

// The members in the newest state of the archive that the member writes. It may take as long as a restore.
using ArchivedMembers = std::function<absl::StatusOr<std::vector<server::Member>>()>;

struct RestoredCluster {
  server::Config member;               // the settings of the member on this machine
  std::string old_data_dir;            // may have no data
  server::ClusterFile::Members given;  // by the operator; empty: today's voters
  bool is_name_given = false;          // `member.name` decides which of them this machine is
  ArchivedMembers archived = nullptr;  // null: the restore does not read the member's archive
};

// Errors: kFailedPrecondition if the sources disagree, or this machine is no voter; those of server::IdentityIn.
absl::StatusOr<server::RestoredIdentity> IdentityOf(const RestoredCluster& cluster);

}  // namespace kvd::utl
