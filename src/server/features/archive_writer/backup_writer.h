// The member's part in the archive that --backup-to names (server/archive).
//
// Ownership: borrows the node and the executor, which belongs to this object alone while it lives.
// The executor must have stopped before it is destroyed.
#pragma once

#include <functional>
#include <memory>

#include "absl/status/statusor.h"
#include "base/executor.h"
#include "base/metrics.h"
#include "base/notification.h"
#include "server/archive/target.h"
#include "server/config/config.h"

namespace kvd::server {

class Node;

class BackupWriter {
 public:
  // Called before `executor` blocks until another executor of the node has notified. A simulation, which has
  // one thread, runs the other executors in it. May be empty.
  using BeforeWait = std::function<void(const base::Notification&)>;

  // Before the node starts.
  BackupWriter(const Config& config, std::unique_ptr<archive::Target> target, Node& node,
               base::Executor& executor, BeforeWait before_wait = nullptr);
  ~BackupWriter();

  void Start();
  // Before the node stops. Blocks for at most a few seconds.
  void Stop();
  // Any thread.
  void Collect(base::MetricSink& sink) const;

 private:
  struct Impl;
  const std::unique_ptr<Impl> impl_;
};

}  // namespace kvd::server
