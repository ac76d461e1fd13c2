// The passwords that wait to be hashed or checked, on an executor of their own. Hosts take turns, so that a flood of
// logins from one does not lock others out. The limits on their number only bound the memory.
//
// Thread-safety: thread-safe. Ownership: borrows the executor.
#pragma once

#include <deque>
#include <string>
#include <string_view>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "base/executor.h"
#include "base/mutex.h"
#include "net/grpc_call.h"

namespace kvd::server {

class PasswordQueue {
 public:
  explicit PasswordQueue(base::Executor& executor) : executor_(executor) {}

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
    executor_.Post([this] { TakeNext()(); });
    return true;
  }

  base::Clock& clock() const { return executor_.clock(); }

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

  base::Executor& executor_;
  base::Mutex mutex_;
  size_t waiting_ ABSL_GUARDED_BY(mutex_) = 0;
  absl::flat_hash_map<std::string, std::deque<base::Task>> waiting_of_ ABSL_GUARDED_BY(mutex_);  // by host
  std::deque<std::string> turns_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kvd::server
