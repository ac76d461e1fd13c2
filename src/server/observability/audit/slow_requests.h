// Reports slow requests of clients in the member's log, as etcd does: "request stats". A line names the keys that the
// request is about, and never a value, a password or a token (request_facts.h).
//
// A storm of slow requests costs little: there are at most kLinesPerSecond lines, and the next one says how many were
// left out.
//
// Threads: the reports come on I/O threads, several at once.
#pragma once

#include <atomic>
#include <cstdint>

#include "base/clock.h"

namespace kvd::net {
struct FinishedCall;
class MethodTable;
}  // namespace kvd::net

namespace kvd::server {

class SlowRequests {
 public:
  static constexpr int64_t kLinesPerSecond = 5;

  // Reports calls that take longer than `limit`. `methods` is complete, and its server has not started. This object
  // outlives the server.
  void ReportCallsOf(net::MethodTable& methods, base::Nanos limit);

 private:
  void Report(const net::FinishedCall& call);

  std::atomic<int64_t> second_{0};
  std::atomic<int64_t> lines_{0};  // in this second
  std::atomic<uint64_t> left_out_{0};
};

}  // namespace kvd::server
