// The threads of a member: one for each executor, and those for sockets.
//
// Ownership: declared before the parts that run on them, and so destroyed after them.
#pragma once

#include <algorithm>
#include <cstdint>
#include <future>
#include <memory>
#include <optional>

#include "base/executor.h"
#include "net/io_threads.h"
#include "server/member/cgroup.h"
#include "server/member/thread_delays.h"
#include "server/node/node.h"

namespace kvd::server {

class MemberThreads {
 public:
  // Lower priority for work that always has more to do, so that it does not delay the threads of a put.
  static constexpr int kBulkyNice = 5;

  // `client_threads`: as --client-threads.
  explicit MemberThreads(uint32_t client_threads)
      : client_io(client_threads == 0 ? DefaultClientThreads() : static_cast<int>(client_threads), "client") {
  }

  base::ThreadExecutor consensus{"consensus"};
  base::ThreadExecutor log{"log"};
  base::ThreadExecutor apply{"apply"};
  base::ThreadExecutor watch{"watch"};
  base::ThreadExecutor background{"background"};
  base::ThreadExecutor bulk{"bulk"};
  base::ThreadExecutor scans{"scans", kBulkyNice};
  base::ThreadExecutor files{"files", kBulkyNice};  // snapshot files from and to other members
  base::ThreadExecutor lists{"lists", kBulkyNice};
  base::ThreadExecutor passwords{"passwords", kBulkyNice};
  std::optional<base::ThreadExecutor> audit;    // writes the audit log, if there is one
  std::optional<base::ThreadExecutor> tracing;  // sends traces to their collector, if there is one
  std::optional<base::ThreadExecutor> archive;  // writes the archive, if there is one
  base::ThreadExecutor scrub{"scrub", kBulkyNice};
  bool archive_stopped = false;
  net::IoThreads peer_io{1, "peer"};
  net::IoThreads client_io;

  NodeExecutors ForNode() { return {consensus, log, apply, watch, background, bulk, scans, lists, &scrub}; }

  void MeasureDelaysIn(base::MetricRegistry& metrics) {
    MeasureDelays("consensus", consensus, metrics);
    MeasureDelays("log", log, metrics);
    MeasureDelays("apply", apply, metrics);
    MeasureDelays("watch", watch, metrics);
    MeasureDelays("background", background, metrics);
    MeasureDelays("peer", peer_io.executor(0), metrics);
    for (int i = 0; i < client_io.count(); ++i) MeasureDelays("client", client_io.executor(i), metrics);
  }

  // Joins the thread that writes the archive. To be called before the others stop, since its tasks ask them.
  // False if the thread is still blocked after `limit`, for example by a directory on a mount that hangs.
  bool StopArchive(base::Nanos limit) {
    if (!archive || archive_stopped) return true;
    auto idle = std::make_shared<std::promise<void>>();
    std::future<void> reached = idle->get_future();
    archive->Post([idle] { idle->set_value(); });
    if (reached.wait_for(limit) != std::future_status::ready) return false;
    archive->Stop();
    archive_stopped = true;
    return true;
  }
  // Each finishes the running tasks, drops the others and joins the threads. Sockets still work between the
  // two.
  void StopExecutors() {
    for (base::ThreadExecutor* executor :
         {&consensus, &log, &apply, &watch, &background, &bulk, &scans, &files, &lists, &passwords, &scrub}) {
      executor->Stop();
    }
    if (audit) audit->Stop();
    if (tracing) tracing->Stop();
  }
  void StopIo() {
    peer_io.Stop();
    client_io.Stop();
  }

 private:
  // Half of the CPUs: the log, apply and peer threads need the others.
  static int DefaultClientThreads() {
    return std::clamp(AvailableCpus() / 2, 1, static_cast<int>(net::IoThreads::kMaxThreads));
  }
};

}  // namespace kvd::server
