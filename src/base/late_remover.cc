#include "base/late_remover.h"

#include <algorithm>
#include <climits>
#include <cstdint>
#include <deque>
#include <optional>
#include <utility>

#include "base/copy_watch.h"
#include "base/executor.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/mutex.h"
#include "base/removed_file.h"

namespace kvd::base {
namespace {

constexpr Nanos kCheckInterval = std::chrono::seconds(1);
// Files stay this long after a listing. Repeated listings keep a file for kMostListingTime.
constexpr Nanos kListingTime = std::chrono::seconds(2);
constexpr Nanos kMostListingTime = std::chrono::seconds(6);
// Removing a large file can take 10 ms, and the executor has other tasks.
constexpr int kMostAtOnce = 4;
constexpr uint64_t kShareOfFreeSpace = 8;
constexpr uint64_t kMostBytes = uint64_t{2} << 30;
// A step frees kLeastStepBytes, or a part of all that waits if that is more. So the steps keep up with any load.
constexpr uint64_t kLeastStepBytes = uint64_t{2} << 20;
constexpr uint64_t kStepsForAll = 128;
constexpr Nanos kStepPause = std::chrono::milliseconds(10);

uint64_t SizeOf(FileSystem& fs, const std::string& path) {
  const auto file = fs.Open(path, FileSystem::Mode::kRead);
  if (!file.ok()) return 0;
  const absl::StatusOr<uint64_t> size = (*file)->Size();
  return size.ok() ? *size : 0;
}

}  // namespace

struct LateRemover::Shared : std::enable_shared_from_this<Shared> {
  struct Waiting {
    std::string path;
    uint64_t bytes = 0;
    Nanos since{0};
  };

  Shared(FileSystem& f, Executor* e, std::shared_ptr<CopyWatch> c)
      : fs(f), executor(e), copies(e == nullptr ? nullptr : std::move(c)) {}

  void Schedule(Nanos after) {
    {
      MutexLock lock(mutex);
      if (scheduled || (waiting.empty() && !is_freeing)) return;
      scheduled = true;
    }
    executor->PostAfter(after, [self = shared_from_this()] {
      const Nanos pause = self->Run(kMostAtOnce);
      {
        MutexLock lock(self->mutex);
        self->scheduled = false;
        self->is_freeing = self->freeing.has_value();
      }
      self->Schedule(pause);
    });
  }

  // Whether the first file has to stay for a copy. `free` is the free disk space.
  bool MustStay(const absl::StatusOr<uint64_t>& free) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex) {
    if (copies == nullptr) return false;
    const Nanos now = executor->clock().Monotonic();
    const CopyWatch::Openings before = std::exchange(seen, copies->openings());
    if (seen.files != before.files) copied_until = now + copies->copy_time();
    if (seen.directories != before.directories) listed_until = now + kListingTime;
    const bool copied = now < copied_until;
    // The owner lists its directory too, and after a short run that would keep all files.
    const bool listed = !closed && now < std::min(listed_until, waiting.front().since + kMostListingTime);
    const bool crowded = bytes > kMostBytes || (free.ok() && bytes > *free / kShareOfFreeSpace);
    if (!crowded && !soon) return copied || listed;
    if (copied && now >= next_warning) {
      next_warning = now + copies->copy_time();
      KVD_LOG(kWarn, "cannot keep more old files for a copy of the data directory; the copy may fail",
              {"path", waiting.front().path}, {"kept-bytes", bytes});
    }
    return false;
  }

  // Frees a part of the last removed file. True if more is left.
  bool FreeStep() {
    if (!freeing) return false;
    uint64_t step = 0;
    {
      MutexLock lock(mutex);
      step = soon ? UINT64_MAX : std::max(kLeastStepBytes, bytes / kStepsForAll);
    }
    if (!freeing->Free(step)) freeing.reset();
    return freeing.has_value();
  }

  // Removes the first file, which has this path.
  bool RemoveFirst(const std::string& path) {
    if (copies != nullptr) {
      const CopyWatch::Own own(copies.get(), path);
      freeing.emplace(path);
    }
    const absl::Status status = fs.Remove(path);
    const bool gone = status.ok() || absl::IsNotFound(status);
    {
      MutexLock lock(mutex);
      removing = false;
      if (gone) {
        bytes -= waiting.front().bytes;
        waiting.pop_front();
      }
      removed_one.NotifyAll();
    }
    if (gone) {
      KVD_LOG(kDebug, "removed a file that is no longer needed", {"path", path});
    } else {
      freeing.reset();
      KVD_LOG(kWarn, "failed to remove a file that is no longer needed", {"path", path}, {"error", status});
    }
    return gone;
  }

  // Without steps, since the owner has no more syncs that this could delay.
  void RemoveRest() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex) {
    while (!waiting.empty() && !MustStay(fs.FreeBytes(waiting.front().path)) &&
           fs.Remove(waiting.front().path).ok()) {
      bytes -= waiting.front().bytes;
      waiting.pop_front();
    }
  }

  // Returns the pause until the next run.
  Nanos Run(int most) {
    for (int removed = 0;; ++removed) {
      if (FreeStep()) return kStepPause;
      std::string path;
      {
        MutexLock lock(mutex);
        if (waiting.empty() || closed) {
          soon = false;
          return Nanos(0);
        }
        path = waiting.front().path;
      }
      const auto free = fs.FreeBytes(path);
      {
        MutexLock lock(mutex);
        if (waiting.empty() || closed || waiting.front().path != path) continue;
        if (MustStay(free)) return kCheckInterval;
        if (removed >= most) return Nanos(0);
        removing = true;  // so that Keep() leaves the front where it is
      }
      if (!RemoveFirst(path)) return kCheckInterval;
    }
  }

  FileSystem& fs;
  Executor* const executor;
  const std::shared_ptr<CopyWatch> copies;
  std::optional<RemovedFile> freeing;  // used by Run only
  Mutex mutex;
  std::deque<Waiting> waiting ABSL_GUARDED_BY(mutex);
  uint64_t bytes ABSL_GUARDED_BY(mutex) = 0;  // of the files that wait
  CopyWatch::Openings seen ABSL_GUARDED_BY(mutex);
  Nanos copied_until ABSL_GUARDED_BY(mutex) = Nanos::min();
  Nanos listed_until ABSL_GUARDED_BY(mutex) = Nanos::min();
  Nanos next_warning ABSL_GUARDED_BY(mutex) = Nanos::min();
  bool scheduled ABSL_GUARDED_BY(mutex) = false;
  bool is_freeing ABSL_GUARDED_BY(mutex) = false;  // after the last Run
  bool soon ABSL_GUARDED_BY(mutex) = false;        // also while the directory is copied
  bool removing ABSL_GUARDED_BY(mutex) = false;    // the first that waits
  bool closed ABSL_GUARDED_BY(mutex) = false;      // no further removal begins
  CondVar removed_one;
};

LateRemover::LateRemover(FileSystem& fs, Executor* executor, std::shared_ptr<CopyWatch> copies)
    : shared_(std::make_shared<Shared>(fs, executor, std::move(copies))) {}

LateRemover::~LateRemover() {
  {
    // The next owner of the directory would list a file, and then find it gone.
    MutexLock lock(shared_->mutex);
    shared_->closed = true;
    while (shared_->removing) shared_->removed_one.Wait(shared_->mutex);
    if (shared_->copies != nullptr) shared_->RemoveRest();
    shared_->waiting.clear();
    shared_->bytes = 0;
  }
  if (shared_->copies != nullptr) shared_->copies->Unwatch(watched_);
}

void LateRemover::Watch(const std::string& directory) {
  if (shared_->copies != nullptr) watched_ = shared_->copies->Watch(directory);
}

void LateRemover::Remove(std::vector<std::string> paths) {
  for (std::string& path : paths) {
    Shared::Waiting file;
    if (shared_->executor != nullptr) {
      const CopyWatch::Own own(shared_->copies.get(), path);
      file.bytes = SizeOf(shared_->fs, path);
      file.since = shared_->executor->clock().Monotonic();
    }
    MutexLock lock(shared_->mutex);
    auto same = [&path](const Shared::Waiting& waiting) { return waiting.path == path; };
    if (std::any_of(shared_->waiting.begin(), shared_->waiting.end(), same)) continue;
    file.path = std::move(path);
    shared_->bytes += file.bytes;
    shared_->waiting.push_back(std::move(file));
  }
  if (shared_->executor == nullptr) {
    shared_->Run(INT_MAX);
  } else {
    shared_->Schedule(Nanos(0));
  }
}

void LateRemover::Keep(std::string_view path) {
  MutexLock lock(shared_->mutex);
  while (shared_->removing && shared_->waiting.front().path == path)
    shared_->removed_one.Wait(shared_->mutex);
  auto same = [path](const Shared::Waiting& waiting) { return waiting.path == path; };
  const auto found = std::find_if(shared_->waiting.begin(), shared_->waiting.end(), same);
  if (found == shared_->waiting.end()) return;
  shared_->bytes -= found->bytes;
  shared_->waiting.erase(found);
}

void LateRemover::RemoveSoon() {
  MutexLock lock(shared_->mutex);
  shared_->soon = true;
}

}  // namespace kvd::base
