// Lets any number of forwarded calls share a few requests to another member. Each request that is under way takes a
// connection, and a new connection costs both members a handshake on the thread of their heartbeats.
//
// A call is sent at once while a request is free. The others wait in their order, and are spread evenly over the
// requests that become free. So a receiver that serves only the first call of each request still gets all of those.
//
// Thread-safety: thread-safe. `send` runs on the thread of an Add or a Finish, without a lock and never twice at once.
#pragma once

#include <cstddef>
#include <deque>
#include <functional>
#include <iterator>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "base/mutex.h"

namespace kvd::server {

// Call::size() is the room that a call takes in a request.
template <class Call>
class CallQueue {
 public:
  // Starts a request with at least one call. Finish must follow once, and may come before it returns.
  using Send = std::function<void(std::vector<Call> calls)>;

  // Several calls share a request only up to `room`.
  CallQueue(size_t requests, size_t room, Send send) : room_(room), send_(std::move(send)), free_(requests) {}

  void Add(Call call) {
    {
      base::MutexLock lock(mutex_);
      waiting_.push_back(std::move(call));
      if (std::exchange(sending_, true)) return;
    }
    SendWaiting();
  }

  // A request has ended. `again`: its calls that were not served. They are the next to be sent.
  void Finish(std::vector<Call> again) {
    {
      base::MutexLock lock(mutex_);
      waiting_.insert(waiting_.begin(), std::make_move_iterator(again.begin()),
                      std::make_move_iterator(again.end()));
      ++free_;
      if (std::exchange(sending_, true)) return;
    }
    SendWaiting();
  }

 private:
  void SendWaiting() {
    for (std::vector<Call> calls = TakeNext(); !calls.empty(); calls = TakeNext()) send_(std::move(calls));
  }

  // Empty if nothing can be sent now.
  std::vector<Call> TakeNext() {
    std::vector<Call> calls;
    base::MutexLock lock(mutex_);
    sending_ = free_ > 0 && !waiting_.empty();
    if (!sending_) return calls;
    const size_t share = (waiting_.size() + free_ - 1) / free_;
    --free_;
    size_t used = 0;
    do {
      used += waiting_.front().size();
      calls.push_back(std::move(waiting_.front()));
      waiting_.pop_front();
    } while (calls.size() < share && used + waiting_.front().size() <= room_);
    return calls;
  }

  const size_t room_;
  const Send send_;
  base::Mutex mutex_;
  std::deque<Call> waiting_ ABSL_GUARDED_BY(mutex_);
  size_t free_ ABSL_GUARDED_BY(mutex_);
  bool sending_ ABSL_GUARDED_BY(mutex_) = false;  // a thread is in SendWaiting
};

}  // namespace kvd::server
