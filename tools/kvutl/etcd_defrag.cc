#include "etcd_defrag.h"

#include <filesystem>
#include <string_view>
#include <system_error>
#include <vector>

#include "base/file_system.h"
#include "base/log.h"
#include "base/output_path.h"
#include "base/strings.h"
#include "command.h"
#include "server/disk/etcd_directory.h"
#include "storage/image/image_reader.h"
#include "storage/image/image_writer.h"

namespace kvd::utl {
namespace {

absl::Status CopyBuckets(const storage::image::ImageReader& from, base::File& to) {
  const absl::StatusOr<std::vector<std::string>> buckets = from.Buckets();
  if (!buckets.ok()) return buckets.status();
  storage::image::ImageWriter writer(to);
  for (const std::string& bucket : *buckets) {
    if (absl::Status begun = writer.BeginBucket(bucket); !begun.ok()) return begun;
    absl::Status copied = from.ForEach(bucket, [&writer](std::string_view key, std::string_view value) {
      const absl::Status go_on = GoOnUnlessInterrupted();
      return go_on.ok() ? writer.Put(key, value) : go_on;
    });
    if (!copied.ok()) return copied;
  }
  const absl::Status finished = writer.Finish().status();
  return finished.ok() ? to.Sync() : finished;
}

// An etcd that starts meanwhile has opened the old file and waits for its lock. It would acknowledge writes to a
// file without a name. Without meta pages it exits instead, and its next start opens the new file.
absl::Status EraseMetaPages(base::File& replaced, uint64_t page_size) {
  const std::string zeros(page_size, '\0');
  return replaced.WriteAt(0, {zeros, zeros});
}

}  // namespace

absl::Status DefragmentEtcdDatabase(const std::string& name) {
  base::FileSystem& fs = base::PosixFileSystem();
  std::error_code error;
  const std::string path = std::filesystem::canonical(name, error);
  if (error) return absl::NotFoundError(base::StrCat(name, ": ", error.message()));
  const auto lock = server::LockEtcdDatabase(fs, path);
  if (!lock.ok()) return lock.status();
  const auto from = fs.Open(path, base::FileSystem::Mode::kReadWrite);
  if (!from.ok()) return from.status();
  const auto reader = storage::image::ImageReader::Open(**from);
  if (!reader.ok()) return reader.status();
  // etcd removes files with this prefix when it starts.
  const std::string copy = path + ".tmp.kvutl";
  if (absl::Status removed = fs.RemoveAll(copy); !removed.ok()) return removed;
  const auto to = fs.Open(copy, base::FileSystem::Mode::kCreateNew);
  if (!to.ok()) return to.status();
  // No etcd writes to the copy before its name is durable.
  const auto copy_lock = fs.Lock(copy);
  absl::Status done = copy_lock.status();
  if (done.ok()) done = base::CopyOwnerAndMode(path, copy);
  if (done.ok()) done = CopyBuckets(**reader, **to);
  const bool has_other_names = std::filesystem::hard_link_count(path, error) != 1;
  if (done.ok()) done = fs.Rename(copy, path);
  if (!done.ok()) {
    fs.Remove(copy).IgnoreError();
    return done;
  }
  done = fs.SyncDir(std::filesystem::path(path).parent_path());
  if (!done.ok()) return done;
  if (!has_other_names) return EraseMetaPages(**from, (*reader)->page_size());
  KVD_LOG(kWarn, "the old database has another hard link; restart an etcd that has started meanwhile",
          {"path", path});
  return absl::OkStatus();
}

}  // namespace kvd::utl
