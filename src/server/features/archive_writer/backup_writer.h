// Connects the archiver (server/archive) to a member with --backup-to: gives it the log and the store, and reports its
// state as shared settings, problems and metrics.
//
// Ownership: borrows the parts and the executor, which belongs to this object alone while it lives. The executor must
// have stopped before it is destroyed.
#pragma once

#include <functional>
#include <memory>

#include "base/executor.h"
#include "base/metrics.h"
#include "base/notification.h"
#include "server/archive/target.h"
#include "server/config/config.h"
#include "server/node/node_core.h"

namespace kvd::server {

class EpochKeeper;
class Failover;
class HashQueue;
class Integrity;
class Problems;
class ServiceState;
class SharedSettings;
class SpaceGuard;

class BackupWriter {
 public:
  // Called before `executor` blocks until another executor of the node has notified. A simulation, which has
  // one thread, runs the other executors in it. May be empty.
  using BeforeWait = std::function<void(const base::Notification&)>;
  struct Parts {
    const EpochKeeper& epoch;
    const Failover& failover;
    const Integrity& integrity;
    const ServiceState& service;
    const SpaceGuard& space;
    HashQueue& hashes;
    Problems& problems;
    SharedSettings& shared_settings;
  };

  // Before the node starts.
  BackupWriter(const Config& config, std::unique_ptr<archive::Target> target, const NodeCore& core,
               const Parts& parts, base::Executor& executor, BeforeWait before_wait = nullptr);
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
