// Executors that share one kind of long work. Each job stays on the executor that it has taken, so its tasks need no lock.
//
// Thread-safety: Take may be called from any thread. Ownership: borrows the executors. Copies share the counts of jobs.
#pragma once

#include <algorithm>
#include <memory>
#include <vector>

#include "base/executor.h"

namespace kvd::base {

class ExecutorPool {
 public:
  // A job counts as long as a copy of this pointer exists. The pointer may outlive the pool.
  using Job = std::shared_ptr<Executor>;

  ExecutorPool(Executor& first) { Add(first); }  // NOLINT(google-explicit-constructor): a pool of one

  // Before the pool is copied or used.
  void Add(Executor& executor) {
    executors_.emplace_back(&executor, [](Executor*) {});
  }

  // For work that is not worth spreading.
  Executor& first() const { return *executors_.front(); }
  // The first executor with the fewest jobs. Calls at the same time may get the same one.
  Job Take() const {
    return *std::ranges::min_element(executors_, {}, [](const Job& job) { return job.use_count(); });
  }

 private:
  std::vector<Job> executors_;
};

}  // namespace kvd::base
