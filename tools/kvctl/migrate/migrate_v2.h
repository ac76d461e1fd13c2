// Looks for data of etcd's v2 API in a running cluster, for `kvctl migrate`. It only reads.
//
// The API does not list keys whose names begin with "_", and a member without --enable-v2 does not serve it. A
// new member of kvd finds such data when it joins (server/node/v2_guard.h).
//
// Thread-safety: a function of its arguments. It blocks.
#pragma once

#include <string>
#include <vector>

#include "migrate/migrate_plan.h"
#include "options.h"

namespace kvd::ctl {

struct V2Findings {
  std::vector<std::string> paths;  // as for server::DescribeV2Data
  bool unknown = false;            // members may have v2 data, and none of them serves the v2 API
};

V2Findings FindV2Data(const GlobalOptions& options, const MigrateState& state);

}  // namespace kvd::ctl
