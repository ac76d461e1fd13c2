// What `kvctl status` says about single tenants: limits that are reached, clients that do not read their watches, and who
// fills the archive.
//
// The members' own reports lack these, because every user may read them. Here each member shows only what the user may know.
//
// Thread-compatible.
#pragma once

#include <vector>

#include "client.h"
#include "status/cluster_report.h"

namespace kvd::ctl {

// Asks the members that respond. The problems do not change the state of the cluster, because it serves the other tenants.
void AddTenantProblems(Client& client, const ClusterFacts& facts,
                       std::vector<ClusterReport::Problem>* problems);

}  // namespace kvd::ctl
