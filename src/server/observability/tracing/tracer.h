// Sends spans of clients' calls to an OpenTelemetry collector, as etcd does with --enable-distributed-tracing
// (ETCD: server/embed/config_tracing.go).
//
// A client can name the trace that its call belongs to, in the metadata "traceparent" (W3C Trace Context). The
// call is then sampled if the client samples that trace. Of other calls a configured share is sampled.
//
// No call waits for the collector. Spans are queued, and dropped while the queue is full.
//
// Threads: Add on any thread, several at once. The executor is blocked while the collector is slow, so it belongs to the
// tracer alone. Ownership: borrows the executor. It is stopped after Stop and before this is destroyed.
#pragma once

#include <atomic>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/executor.h"
#include "base/mutex.h"
#include "base/random.h"
#include "net/log_limit.h"

namespace kvd::net {
class BlockingLoop;
struct FinishedCall;
class GrpcConnection;
}  // namespace kvd::net

namespace kvd::server {

class Tracer {
 public:
  struct Options {
    std::string collector;  // "host:port"
    std::string service_name;
    std::string instance_id;  // may be empty
    double share = 0;         // of the calls without a trace of their own
    uint64_t seed = base::SystemSeed();
  };

  Tracer(Options options, base::Executor& exporter);
  ~Tracer();

  void Add(const net::FinishedCall& call);
  // Breaks off what is being sent.
  void Stop();

 private:
  void Export();
  absl::StatusOr<std::vector<std::string>> Addresses(const std::string& host) const;
  absl::Status Connect();
  bool Send(const std::vector<std::string>& spans);

  const Options options_;
  base::Executor& exporter_;
  const int stop_fd_;  // readable after Stop

  base::Mutex mutex_;
  base::Random random_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::string> spans_ ABSL_GUARDED_BY(mutex_);  // encoded
  bool export_due_ ABSL_GUARDED_BY(mutex_) = false;

  // For the exporter.
  std::unique_ptr<net::BlockingLoop> loop_;
  std::unique_ptr<net::GrpcConnection> connection_;  // null: none
  net::LogLimit error_log_;
};

}  // namespace kvd::server
