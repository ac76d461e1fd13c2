// The compactions that a member makes by itself while it leads: those of --auto-compaction-mode, and, while
// the cluster has no space, of everything that is older than ten minutes.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "base/clock.h"
#include "base/executor.h"
#include "server/member/compaction/auto_compactor.h"

namespace kvd::server {

class Gate;

struct AutomaticCompactionOptions {
  base::Nanos keep_time{0};    // periodic; 0: off
  int64_t keep_revisions = 0;  // by number of revisions; 0: off
  // While the NOSPACE alarm is raised or this member's disk is nearly full. Some clients compact by
  // themselves, but have to write a key first, as Kubernetes' API server does, and that write is refused.
  bool when_no_space = true;
};

// Starts the compactors on `executor`. The caller stops them before the gate is destroyed.
std::vector<std::shared_ptr<AutoCompactor>> StartAutomaticCompaction(
    Gate& gate, base::Executor& executor, const AutomaticCompactionOptions& options);

}  // namespace kvd::server
