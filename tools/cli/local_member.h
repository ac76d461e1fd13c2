// The settings of the member on this machine, if it runs from a cluster file.
//
// Thread-safety: functions of their arguments; they block.
#pragma once

#include <string>

#include "server/config/config.h"

namespace kvd::ctl {

// The usual path of a cluster file if it exists and is within reach of this user; otherwise empty.
std::string FindClusterFile();
// From the file, and from the service's kvd.env beside it. `name` may be empty. Errors: kInvalidArgument.
absl::StatusOr<server::Config> LocalMember(const std::string& cluster_file, const std::string& name = "");

}  // namespace kvd::ctl
