// The passwords that wait to be hashed or checked, on executors of their own. Hosts take turns, so that a flood of
// logins from one does not lock others out. The limits on their number only bound the memory.
//
// Thread-safety: thread-safe. Ownership: borrows the executors.
#pragma once

#include <deque>
#include <string>
#include <string_view>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "base/executor_pool.h"
#include "base/mutex.h"
#include "net/grpc_call.h"

namespace kvd::server {

class PasswordQueue {
 public:
  explicit PasswordQueue(base::ExecutorPool executors) : executors_(std::move(executors)) {}

  // Runs `work` later. False if too many wait already. `peer`: the address of the client, with its port.
  bool TryPost(std::string_view peer, base::Task work) {
    const std::string host(net::HostOfPeer(peer));
    {
      base::MutexLock lock(mutex_);
      if (waiting_ >= 2 * kMostOfOneHost || waiting_of_[host].size() >= kMostOfOneHost) return false;
      ++waiting_;
      if (waiting_of_[host].empty()) turns_.push_back(host);
      waiting_of_[host].push_back(std::move(work));
    }
    const base::ExecutorPool::Job job = executors_.Take();
    job->Post([this, job] { TakeNext()(); });
    return true;
  }

  base::Clock& clock() const { return executors_.first().clock(); }

 private:
  static constexpr size_t kMostOfOneHost = 5000;

  base::Task TakeNext() {
    base::MutexLock lock(mutex_);
    const auto host = waiting_of_.find(turns_.front());
    turns_.pop_front();
    base::Task work = std::move(host->second.front());
    host->second.pop_front();
    --waiting_;
    host->second.empty() ? waiting_of_.erase(host) : turns_.push_back(host->first);
    return work;
  }

  const base::ExecutorPool executors_;
  base::Mutex mutex_;
  size_t waiting_ ABSL_GUARDED_BY(mutex_) = 0;
  absl::flat_hash_map<std::string, std::deque<base::Task>> waiting_of_ ABSL_GUARDED_BY(mutex_);  // by host
  std::deque<std::string> turns_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::server
