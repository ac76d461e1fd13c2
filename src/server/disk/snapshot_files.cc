#include "server/disk/snapshot_files.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "base/crc32c.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/mutex.h"
#include "base/strings.h"

namespace kvd::server {
namespace {

constexpr std::string_view kTemporaryPrefix = "tmp";
constexpr size_t kChunkBytes = 1 << 20;

}  // namespace

struct SnapshotFiles::Owner {
  base::Mutex mutex;
  base::FileSystem* fs ABSL_GUARDED_BY(mutex);  // null after the destructor of SnapshotFiles
};

SnapshotFiles::Temporary::Temporary(std::shared_ptr<Owner> owner, std::string path)
    : owner_(std::move(owner)), path_(std::move(path)) {}

SnapshotFiles::Temporary::~Temporary() {
  base::MutexLock lock(owner_->mutex);
  if (owner_->fs == nullptr) return;
  absl::Status removed = owner_->fs->RemoveAll(path_);
  if (!removed.ok() && !absl::IsNotFound(removed)) {
    KVD_LOG(kWarn, "a temporary snapshot file was not removed; the next start removes it", {"path", path_},
            {"error", removed});
  }
}

SnapshotFiles::SnapshotFiles(base::FileSystem& fs, std::string dir)
    : fs_(fs), dir_(std::move(dir)), owner_(std::make_shared<Owner>()) {
  base::MutexLock lock(owner_->mutex);
  owner_->fs = &fs;
}

SnapshotFiles::~SnapshotFiles() {
  base::MutexLock lock(owner_->mutex);
  owner_->fs = nullptr;
}

std::shared_ptr<const SnapshotFiles::Temporary> SnapshotFiles::NewFile() {
  return std::make_shared<Temporary>(
      owner_, base::JoinPath(dir_, absl::StrCat(base::ToAbsl(kTemporaryPrefix), next_.fetch_add(1))));
}

absl::Status SnapshotFiles::RemoveLeftOver() {
  absl::StatusOr<std::vector<std::string>> names = fs_.List(dir_);
  if (!names.ok()) return names.status();
  for (const std::string& name : *names) {
    if (!name.starts_with(kTemporaryPrefix)) continue;
    if (absl::Status removed = fs_.Remove(base::JoinPath(dir_, name)); !removed.ok()) return removed;
  }
  return absl::OkStatus();
}

absl::StatusOr<FileSum> SumOfFile(base::FileSystem& fs, const std::string& path, FileSum sum, uint64_t end) {
  absl::StatusOr<std::unique_ptr<base::File>> file = fs.Open(path, base::FileSystem::Mode::kRead);
  if (!file.ok()) return file.status();
  for (std::string chunk;; sum = {sum.bytes + chunk.size(), base::Crc32c(sum.crc32c, chunk)}) {
    const size_t wanted = std::min<uint64_t>(kChunkBytes, end - sum.bytes);
    if (absl::Status read = (*file)->ReadAt(sum.bytes, wanted, &chunk); !read.ok()) return read;
    if (chunk.empty()) return sum;
  }
}

}  // namespace kvd::server
