// An event that happens once, and for which threads can wait. It replaces absl::Notification, for the reason
// given in base/mutex.h.
//
// Thread-safety: thread-safe. A thread that has seen the notification may destroy the object.
#pragma once

#include <condition_variable>
#include <mutex>

#include "base/clock.h"

namespace kvd::base {

class Notification {
 public:
  void Notify() {
    const std::lock_guard lock(mutex_);
    notified_ = true;
    changed_.notify_all();  // under the lock, because a waiting thread may destroy the object
  }
  bool HasBeenNotified() const {
    const std::lock_guard lock(mutex_);
    return notified_;
  }
  void WaitForNotification() const {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [this] { return notified_; });
  }
  // False if `timeout` has passed first.
  bool WaitForNotificationWithTimeout(Nanos timeout) const {
    std::unique_lock lock(mutex_);
    return changed_.wait_for(lock, timeout, [this] { return notified_; });
  }

 private:
  mutable std::mutex mutex_;
  mutable std::condition_variable changed_;
  bool notified_ = false;
};

}  // namespace kvd::base
