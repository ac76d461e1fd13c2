// Whether a member tells its cluster of new peer URLs itself. Only members of libkvd do, because a program has no
// operator with kvctl.
//
// Thread-safety: functions of their arguments.
#pragma once

#include <string>
#include <vector>

#include "server/config/config.h"
#include "server/membership/member_entry.h"

namespace kvd::server {

// Whether a URL has the host 0.0.0.0 or [::], which leads each machine to itself.
bool HasWildcard(const std::vector<std::string>& urls);

// `members`: the cluster as this member knows it.
bool RegistersPeerUrls(const Config& config, const std::vector<Member>& members);

}  // namespace kvd::server
