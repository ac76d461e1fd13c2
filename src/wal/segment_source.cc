#include "wal/segment_source.h"

#include <optional>
#include <string_view>
#include <utility>

#include "base/mutex.h"
#include "base/strings.h"

namespace kvd::wal {
namespace {

// The names are always the same, so that at most two such files exist.
constexpr std::string_view kPreparedName = "next.tmp";
constexpr std::string_view kUnpreparedName = "now.tmp";  // made while the other one was not ready

absl::StatusOr<PreparedSegment> Make(base::FileSystem& fs, const std::string& path, uint64_t bytes) {
  PreparedSegment segment;
  segment.path = path;
  auto lock = fs.Lock(path);  // creates it
  if (!lock.ok()) return lock.status();
  segment.lock = *std::move(lock);
  auto file = fs.Open(path, base::FileSystem::Mode::kReadWrite);
  if (!file.ok()) return file.status();
  segment.file = *std::move(file);
  // An earlier process may have left data in the file, which must not be read as records.
  absl::Status s = segment.file->Truncate(0);
  if (s.ok()) s = segment.file->Preallocate(bytes);
  if (!s.ok()) {
    fs.Remove(path).IgnoreError();
    return s;
  }
  return segment;
}

}  // namespace

struct SegmentSource::Shared {
  Shared(base::FileSystem& f, std::string d, uint64_t bytes)
      : fs(f), dir(std::move(d)), segment_bytes(bytes) {}

  base::FileSystem& fs;
  const std::string dir;
  const uint64_t segment_bytes;

  base::Mutex mutex;
  bool preparing ABSL_GUARDED_BY(mutex) = false;
  bool making ABSL_GUARDED_BY(mutex) = false;  // the task that prepares has begun
  bool closed ABSL_GUARDED_BY(mutex) = false;  // the SegmentSource is destroyed
  base::CondVar made;
  std::optional<PreparedSegment> ready ABSL_GUARDED_BY(mutex);
};

SegmentSource::SegmentSource(base::FileSystem& fs, std::string dir, uint64_t segment_bytes,
                             base::Executor* background)
    : shared_(std::make_shared<Shared>(fs, std::move(dir), segment_bytes)), background_(background) {}

SegmentSource::~SegmentSource() {
  std::optional<PreparedSegment> unused;
  {
    base::MutexLock lock(shared_->mutex);
    shared_->closed = true;
    // The next owner of the directory uses the same name.
    while (shared_->making) shared_->made.Wait(shared_->mutex);
    unused.swap(shared_->ready);
  }
  if (unused) Discard(*std::move(unused));
  if (background_ == nullptr) return;
  for (std::string_view name : {kPreparedName, kUnpreparedName}) {
    shared_->fs.Remove(base::JoinPath(shared_->dir, name)).IgnoreError();
  }
}

void SegmentSource::Prepare() {
  if (background_ == nullptr) return;
  {
    base::MutexLock lock(shared_->mutex);
    if (shared_->preparing || shared_->ready) return;
    shared_->preparing = true;
  }
  background_->Post([shared = shared_, path = base::JoinPath(shared_->dir, kPreparedName)] {
    {
      base::MutexLock lock(shared->mutex);
      if (shared->closed) return;
      shared->making = true;
    }
    auto made = Make(shared->fs, path, shared->segment_bytes);
    base::MutexLock lock(shared->mutex);
    shared->preparing = shared->making = false;
    if (made.ok()) shared->ready = *std::move(made);  // otherwise Take() will try again and report the error
    shared->made.NotifyAll();
  });
}

absl::StatusOr<PreparedSegment> SegmentSource::Take() {
  {
    base::MutexLock lock(shared_->mutex);
    if (shared_->ready) {
      PreparedSegment segment = *std::move(shared_->ready);
      shared_->ready.reset();
      return segment;
    }
  }
  // A file that is still being prepared has another name. A later call returns it.
  return Make(shared_->fs, base::JoinPath(shared_->dir, kUnpreparedName), shared_->segment_bytes);
}

void SegmentSource::Replace(const PreparedSegment& segment) {
  if (background_ != nullptr) shared_->fs.Open(segment.path, base::FileSystem::Mode::kCreate).IgnoreError();
}

void SegmentSource::Discard(PreparedSegment segment) {
  segment.file.reset();
  shared_->fs.Remove(segment.path).IgnoreError();
}

}  // namespace kvd::wal
