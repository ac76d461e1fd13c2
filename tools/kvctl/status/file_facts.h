// What `kvctl status` learns through the cluster file of its machine.
//
// Thread-safety: functions of their arguments. They block.
#pragma once

#include <string>
#include <vector>

#include "options.h"
#include "status/cluster_report.h"

namespace kvd::ctl {

// The members without data at these endpoints, and what each waits for. They serve only their peer port, so the result is
// empty without a cluster file.
std::vector<ClusterReport::Problem> AskWaitingMembers(const GlobalOptions& options,
                                                      const std::vector<std::string>& endpoints);

// Fills `facts.waiting` and `facts.listed_peers`.
void AddFileFacts(const GlobalOptions& options, ClusterFacts& facts);

}  // namespace kvd::ctl
