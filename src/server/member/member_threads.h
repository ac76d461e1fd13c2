// The threads of a member: one for each executor, and those for sockets. A member of the library starts most of them on
// demand. Without a peer port, its periodic tasks also share their wake-ups (decision 51).
//
// Ownership: declared before the parts that run on them, and so destroyed after them.
#pragma once

#include <list>
#include <optional>

#include "base/executor.h"
#include "base/executor_pool.h"
#include "base/metrics.h"
#include "base/on_demand_executor.h"
#include "base/paced_executor.h"
#include "net/io_threads.h"
#include "server/config/config.h"
#include "server/node/node_options.h"

namespace kvd::server {

// Whether this is a member of the library that no other member can reach.
inline bool IsStoreAlone(const Config& config) {
  return config.library.is_embedded && config.listen_peer_urls.empty();
}

class MemberThreads {
  // These come first, because the public members are made from them.
  const bool is_embedded_;
  const bool is_alone_;
  std::list<base::ThreadExecutor> permanent_;
  std::list<base::OnDemandExecutor> on_demand_;

 public:
  // Lower priority for work that always has more to do, so that it does not delay the threads of a put.
  static constexpr int kBulkyNice = 5;

  explicit MemberThreads(const Config& config);

  base::Executor& consensus = permanent_.emplace_back("consensus");
  base::Executor& log = permanent_.emplace_back("log");
  base::Executor& apply = permanent_.emplace_back("apply");
  base::Executor& watch = Add("watch");
  base::Executor& background = permanent_.emplace_back("background");
  base::Executor& bulk = Add("bulk");
  base::Executor& scans = Add("scans", kBulkyNice);
  base::Executor& files = Add("files", kBulkyNice);  // snapshot files from and to other members
  base::Executor& certificates = Add("certificates");
  const base::ExecutorPool lists = AddPool("lists");
  const base::ExecutorPool passwords = AddPool("passwords");
  std::optional<base::ThreadExecutor> audit;    // writes the audit log, if there is one
  std::optional<base::ThreadExecutor> tracing;  // sends traces to their collector, if there is one
  std::optional<base::ThreadExecutor> archive;  // writes the archive, if there is one
  base::Executor& scrub = Add("scrub", kBulkyNice);
  net::IoThreads peer_io{1, "peer"};
  net::IoThreads client_io;

  // `background`, for parts with periodic tasks.
  base::Executor& periodic() { return is_alone_ ? paced_background_ : background; }
  NodeExecutors ForNode();
  // Call it once, when the member is ready. Until then all timers are exact.
  void StartBeat();
  void MeasureDelaysIn(base::MetricRegistry& metrics);

  // Joins the thread that writes the archive. To be called before the others stop, since its tasks ask them.
  // False if the thread is still blocked after `limit`, for example by a directory on a mount that hangs.
  bool StopArchive(base::Nanos limit);
  // Each finishes the running tasks, drops the others and joins the threads. Sockets still work between the
  // two.
  void StopExecutors();
  void StopIo();

 private:
  base::Executor& Add(const char* name, int nice = 0);
  base::ExecutorPool AddPool(const char* name);
  void Beat();

  base::PacedExecutor paced_consensus_;
  base::PacedExecutor paced_background_;
  bool archive_stopped_ = false;
};

}  // namespace kvd::server
