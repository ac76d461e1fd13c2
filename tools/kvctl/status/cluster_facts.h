// Asks the members of a cluster for what common/health/verdict.h judges.
//
// Thread-compatible.
#pragma once

#include "command.h"
#include "status/cluster_report.h"

namespace kvd::ctl {

// Members that do not answer are in the result, with the reason. Errors: 2 if no endpoint says who the
// members are.
Exit AskCluster(Session& session, ClusterFacts* facts);

// The reports that one member collects, its own first. None if it does not respond, or is etcd.
kvdpb::ProblemsResponse AskProblems(Client& client, const std::string& endpoint);

}  // namespace kvd::ctl
