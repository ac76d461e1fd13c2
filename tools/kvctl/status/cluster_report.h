// Prints the verdict on a cluster (common/health/verdict.h).
//
// Thread-safety: pure functions.
#pragma once

#include <ostream>
#include <vector>

#include "common/health/verdict.h"
#include "output/tree.h"

namespace kvd::ctl {

using health::ClusterFacts;
using health::ClusterReport;
using health::Judge;
using health::MemberFacts;
using health::NameOf;

const char* RoleForScripts(const MemberFacts& member);

// The summary, a table of the members, and the problems.
void Print(const ClusterFacts& facts, const ClusterReport& report, std::ostream& out);
// The same for scripts. Without members, the state is "unknown".
std::vector<Node> StatusFields(const ClusterFacts& facts, const ClusterReport& report);

}  // namespace kvd::ctl
