// Replaces the process by a new run of the same program, with the same process ID, arguments and environment.
// After damage, threads are blocked inside the database for good, so only this or an exit gets rid of them.
//
// Thread-safety: one object per process, made on the main thread after signals are blocked and before the
// member opens files. Restart and Forbid
// may be called from any thread.
#pragma once

#include <atomic>
#include <set>
#include <string>
#include <vector>

#include "base/executor.h"

namespace kvd::server {

class ProcessRestart {
 public:
  // `arguments` begin with the name of the program. After a restart, closes the descriptors that the earlier run has left open.
  explicit ProcessRestart(std::vector<std::string> arguments);

  // Returns only if the restart is forbidden or has failed.
  void Restart();
  // The process is about to exit, and must not come back.
  void Forbid() { forbidden_ = true; }

 private:
  void Exec() const;

  const std::vector<std::string> arguments_;
  std::set<int> inherited_;  // descriptors that the parent process has passed
  int parent_death_signal_ = 0;
  std::atomic<bool> forbidden_{false};
  // The new run inherits the priority of the thread that starts it, and threads that find damage have a low one.
  base::ThreadExecutor thread_{"restart"};
};

}  // namespace kvd::server
