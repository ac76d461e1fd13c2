// Prints the verdict on a cluster (server/health/verdict.h).
//
// Thread-safety: pure functions.
#pragma once

#include <ostream>
#include <vector>

#include "output/tree.h"
#include "server/health/verdict.h"

namespace kvd::ctl {

using server::health::ClusterFacts;
using server::health::ClusterReport;
using server::health::Judge;
using server::health::MemberFacts;
using server::health::NameOf;

const char* RoleForScripts(const MemberFacts& member);

// The summary, a table of the members, and the problems.
void Print(const ClusterFacts& facts, const ClusterReport& report, std::ostream& out);
// The same for scripts. Without members, the state is "unknown".
std::vector<Node> StatusFields(const ClusterFacts& facts, const ClusterReport& report);

}  // namespace kvd::ctl
