// The metrics of the comparison of digests (server/node/integrity/digest_check.h).
//
// Thread-safety: any thread.
#pragma once

#include "base/metrics.h"

namespace kvd::server {

class Node;

// Adds nothing if the comparison is off.
void CollectDigestMetrics(const Node& node, base::MetricSink& sink);

}  // namespace kvd::server
