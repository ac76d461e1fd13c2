// The voters and the ID of a restore on each machine with a cluster file. All machines must get the same ones, so a machine
// whose data contradict the source refuses, and names `kvutl recover` (decision 48).
//
// Thread-safety: functions of their arguments. They block.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/config/cluster_file.h"
#include "server/config/config.h"
#include "server/recovery/restore/restored_member.h"

namespace kvd::utl {

struct RestoreSource {
  bool is_own_archive = false;
  // Of a backup file, or of the newest state of the member's archive, which takes a replay. Null for another archive.
  std::function<absl::StatusOr<std::vector<server::Member>>()> members = nullptr;
};

struct RestoredCluster {
  server::Config member;               // the settings of the member on this machine
  std::string old_data_dir;            // may have no data
  server::ClusterFile::Members given;  // by the operator; empty: today's voters
  bool is_name_given = false;          // `member.name` decides which of them this machine is
};

// Errors: kFailedPrecondition if the sources disagree, or this machine is no voter; those of server::IdentityIn.
absl::StatusOr<server::RestoredIdentity> IdentityOf(const RestoredCluster& cluster,
                                                    const RestoreSource& source);

}  // namespace kvd::utl
