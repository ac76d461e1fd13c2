// GET /metrics: the metrics of a member in Prometheus's text format. Names and labels are etcd's, because
// dashboards and alerts match on them.
//
// Thread-safety: collectors may run on any thread, and on several at once.
#pragma once

#include <functional>
#include <string>

namespace kvd::base {
class MetricRegistry;
class MetricSink;
}  // namespace kvd::base
namespace kvd::net {
class FrontDoor;
class HttpCall;
}  // namespace kvd::net

namespace kvd::server {

// Serves /metrics, with gzip if the client asks for it. Call it before `door` starts; `registry` must outlive
// `door`. `more` gives the text of further metrics, which depend on who asks.
void RegisterMetrics(net::FrontDoor& door, base::MetricRegistry& registry,
                     std::function<std::string(const net::HttpCall&)> more);

// Collectors for MetricRegistry::AddCollector.
// process_* and os_fd_*: CPU time, memory and file descriptors of this process, read from /proc.
void CollectProcessMetrics(base::MetricSink& sink);
// etcd_server_version and kvd_server_version.
void CollectVersionMetrics(base::MetricSink& sink);

}  // namespace kvd::server
