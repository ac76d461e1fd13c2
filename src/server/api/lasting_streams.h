// The streams that last until their client leaves, so that an orderly stop can end them. Watches are not among
// them: the WatchHub ends those.
//
// Thread-safety: thread-safe. Ownership: keeps no stream alive.
#pragma once

#include <cstddef>
#include <memory>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "base/mutex.h"

namespace kvd::server {

class LastingStreams {
 public:
  class Stream {
   public:
    virtual ~Stream() = default;
    // The member stops, or goes out of service. Called once, on any thread.
    virtual void OnStop() = 0;
  };

  // After an End for good, calls OnStop at once.
  void Add(const std::shared_ptr<Stream>& stream) {
    {
      base::MutexLock lock(mutex_);
      if (!stopped_) {
        if (streams_.size() >= 2 * alive_) {
          std::erase_if(streams_, [](const std::weak_ptr<Stream>& weak) { return weak.expired(); });
          alive_ = streams_.size();
        }
        streams_.push_back(stream);
        return;
      }
    }
    stream->OnStop();
  }

  void End(bool for_good) {
    std::vector<std::weak_ptr<Stream>> all;
    {
      base::MutexLock lock(mutex_);
      stopped_ |= for_good;
      all.swap(streams_);
    }
    for (const std::weak_ptr<Stream>& weak : all) {
      if (const std::shared_ptr<Stream> stream = weak.lock()) stream->OnStop();
    }
  }

 private:
  base::Mutex mutex_;
  bool stopped_ ABSL_GUARDED_BY(mutex_) = false;
  std::vector<std::weak_ptr<Stream>> streams_ ABSL_GUARDED_BY(mutex_);
  size_t alive_ ABSL_GUARDED_BY(mutex_) = 0;  // when ended streams were last removed
};

}  // namespace kvd::server
