#include "server/node/integrity/hash_queue.h"

#include <algorithm>
#include <string>
#include <utility>

#include "base/crc32c.h"
#include "storage/store.h"

namespace kvd::server {

bool HashQueue::Add(std::optional<int64_t> revision, Caller caller) {
  {
    base::MutexLock lock(mutex_);
    auto same = std::find_if(waiting_.begin(), waiting_.end(),
                             [revision](const Job& job) { return job.revision == revision; });
    if (same != waiting_.end()) {
      same->callers.push_back(std::move(caller));
      return true;
    }
    if (waiting_.size() >= kMostWaiting) return false;
    waiting_.push_back({revision, {}});
    waiting_.back().callers.push_back(std::move(caller));
  }
  executor_.Post([this] { RunNext(); });
  return true;
}

void HashQueue::RunNext() {
  Job job;
  {
    base::MutexLock lock(mutex_);
    job = std::move(waiting_.front());
    waiting_.pop_front();
  }
  std::erase_if(job.callers, [](Caller& caller) { return caller.is_open && !caller.is_open(); });
  if (job.callers.empty()) return;
  const base::Nanos begun = executor_.clock().Monotonic();
  const storage::DamageProbe probe;
  storage::HashResult result = job.revision ? store_.HashKv(*job.revision) : HashEveryBucket();
  if (probe.found()) result.error = storage::StoreError::kDamaged;
  (job.revision ? keys_seconds_ : all_seconds_).Observe(executor_.clock().Monotonic() - begun);
  for (Caller& caller : job.callers) caller.done(result);
}

// Leaves out the bucket "meta". It holds the applied index, in which members may differ at one revision.
storage::HashResult HashQueue::HashEveryBucket() const {
  const std::unique_ptr<storage::StoreImage> image = store_.OpenImage();
  storage::HashResult result;
  result.current_revision = image->revision();
  std::string current;
  image->ForEachRecord([&](std::string_view bucket, std::string_view key, std::string_view value) {
    if (bucket != current) result.hash = base::Crc32c(result.hash, current = std::string(bucket));
    if (bucket != "meta") result.hash = base::Crc32c(base::Crc32c(result.hash, key), value);
    return true;
  });
  return result;
}

}  // namespace kvd::server
