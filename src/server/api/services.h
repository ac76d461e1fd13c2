// All gRPC services of a member, made and registered together. Each one is a class of its own.
//
// Threads: handlers run on the connection's I/O thread and never block. Responses come from any thread.
// Ownership: borrows what the constructor takes. Before a Services is destroyed, the front door has been shut
// down and the executors have stopped.
#pragma once

#include <cstdint>
#include <memory>

#include "base/executor_pool.h"
#include "base/random.h"
#include "server/config/settings.h"

namespace kvd::net {
class MethodTable;
}

namespace kvd::server {

class AuditLog;
class Gate;

struct ServiceExecutors {
  base::Executor& background;  // short tasks
  // Both are busy for as long as clients ask for their work, and may have a low priority.
  base::ExecutorPool lists;      // reads backups, and responses that are too long for a connection's thread
  base::ExecutorPool passwords;  // hashes passwords
};

struct ServiceOptions {
  Settings settings = {};
  uint64_t (*random)() = base::SystemSeed;  // 64 bits that nobody can guess, for salts and tokens
};

class Services {
 public:
  Services(Gate& gate, const ServiceExecutors& executors, const ServiceOptions& options);
  ~Services();

  // Before the front door starts.
  void Register(net::MethodTable& methods);
  // Lets the log learn of watches, which are requests within a call. As WatchService::RecordIn.
  void RecordWatchesIn(AuditLog& log);
  // Ends the present streams of lease renewals and of health checks.
  void EndLastingStreams();
  // To be called before the node stops. Ends the streams of lease renewals and of health checks. From
  // then on no stream ends because there is no leader.
  void Shutdown();

 private:
  struct All;
  std::unique_ptr<All> all_;
};

}  // namespace kvd::server
