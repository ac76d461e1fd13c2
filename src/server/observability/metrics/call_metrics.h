// The metrics of the gRPC calls of clients, under the names that etcd has from the library grpc_server_*.
//
// Thread-safety: any thread, several at once.
#pragma once

namespace kvd::base {
class MetricSink;
}
namespace kvd::net {
class MethodTable;
}

namespace kvd::server {

class Gate;

// `methods`: complete. `extensive`: also the latencies by method (--metrics=extensive).
void CollectCallMetrics(const net::MethodTable& methods, const Gate& gate, bool extensive,
                        base::MetricSink& sink);

}  // namespace kvd::server
