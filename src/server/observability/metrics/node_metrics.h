// The metrics of the consensus group, the log, the store, leases and watches, under etcd's names, and kvd's own. What
// each one means is in docs/monitoring.md.
//
// Thread-safety: any thread, several at once.
#pragma once

namespace kvd::base {
class MemoryBudget;
class MetricSink;
}  // namespace kvd::base

namespace kvd::server {

class Gate;
class Node;
struct Config;

void CollectNodeMetrics(const Node& node, base::MetricSink& sink);
void CollectProblemMetrics(const Node& node, base::MetricSink& sink);
void CollectRequestMetrics(const Node& node, Gate& gate, base::MetricSink& sink);
void CollectFeatureMetrics(const Config& config, base::MetricSink& sink);
void CollectMemoryMetrics(const base::MemoryBudget& memory, base::MetricSink& sink);

}  // namespace kvd::server
