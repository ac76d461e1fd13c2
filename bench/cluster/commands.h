// The subcommands of kvbench. Each reads its options, runs, and returns the report that is printed; an empty
// report means that it has failed and has said why on stderr.
//
// Thread-safety: one thread.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/random.h"
#include "load.h"
#include "options.h"
#include "process_stats.h"
#include "report.h"

namespace kvd::bench {

// The options that nearly every subcommand has: servers, connections, time.
struct Setup {
  // Reads --endpoints, --connections, --streams, --seconds, --warmup, --rate, --pids, --seed.
  explicit Setup(Options& options, int default_connections = 16, int default_streams = 16);

  const std::vector<std::string> endpoints;
  const int connections;
  const int streams;
  const double seconds;
  const double warmup;
  const double rate;
  const ProcessStats servers;
  const base::Random random;
  EventLoop loop;

  std::vector<std::unique_ptr<Connection>> Connect(int count, Connection::Windows windows = {});
};

// Ends the program with a message if an option is unknown.
void RefuseUnknown(const Options& options);

// The results of a measurement: rate, latencies, errors, and the servers' use of CPU, memory and disk.
void ReportWindow(const Load::Window& window, Report* report);

Report RunKubernetes(Options& options);  // updates of objects, with watches and compactions
Report RunPods(Options& options);        // the values of RunKubernetes, into a file
Report RunFill(Options& options);        // every key once, in order
Report RunPut(Options& options);
Report RunGet(Options& options);
Report RunTxn(Options& options);
Report RunList(Options& options);
Report RunApiserver(Options& options);  // kube-apiserver's mix
Report RunLeaseGrant(Options& options);
Report RunRenew(Options& options);
Report RunKeepAlive(Options& options);   // renewals of many leases on streams
Report RunWatch(Options& options);       // events to many watchers
Report RunCatchUp(Options& options);     // a watch from the past
Report RunDuring(Options& options);      // puts at a fixed rate: at rest, then during large requests
Report RunGap(Options& options);         // the longest time without an acknowledged put
Report RunIdle(Options& options);        // connections that do nothing
Report RunReady(Options& options);       // how long until a server answers a linearizable read
Report RunSlowReader(Options& options);  // lists whose answers the client does not read

}  // namespace kvd::bench
