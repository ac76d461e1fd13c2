#include "etcd_defrag.h"

#include <filesystem>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "base/file_system.h"
#include "command.h"
#include "server/disk/etcd_directory.h"
#include "server/disk/file_owner.h"
#include "storage/image/image_reader.h"
#include "storage/image/image_writer.h"

namespace kvd::utl {
namespace {

absl::Status CopyBuckets(const base::File& from, base::File& to) {
  const auto reader = storage::image::ImageReader::Open(from);
  if (!reader.ok()) return reader.status();
  const absl::StatusOr<std::vector<std::string>> buckets = (*reader)->Buckets();
  if (!buckets.ok()) return buckets.status();
  storage::image::ImageWriter writer(to);
  for (const std::string& bucket : *buckets) {
    if (absl::Status begun = writer.BeginBucket(bucket); !begun.ok()) return begun;
    absl::Status copied = (*reader)->ForEach(bucket, [&writer](std::string_view key, std::string_view value) {
      const absl::Status go_on = GoOnUnlessInterrupted();
      return go_on.ok() ? writer.Put(key, value) : go_on;
    });
    if (!copied.ok()) return copied;
  }
  const absl::Status finished = writer.Finish().status();
  return finished.ok() ? to.Sync() : finished;
}

}  // namespace

absl::Status DefragmentEtcdDatabase(const std::string& path) {
  base::FileSystem& fs = base::PosixFileSystem();
  const auto lock = server::LockEtcdDatabase(fs, path);
  if (!lock.ok()) return lock.status();
  const auto from = fs.Open(path, base::FileSystem::Mode::kRead);
  if (!from.ok()) return from.status();
  // etcd removes files with this prefix when it starts.
  const std::string copy = path + ".tmp.kvutl";
  if (absl::Status removed = fs.RemoveAll(copy); !removed.ok()) return removed;
  const auto to = fs.Open(copy, base::FileSystem::Mode::kCreateNew);
  if (!to.ok()) return to.status();
  const std::optional<server::FileOwner> owner = server::OtherOwnerOf(path);
  absl::Status done = owner.has_value() ? server::GiveTo(*owner, copy) : absl::OkStatus();
  if (done.ok()) done = CopyBuckets(**from, **to);
  if (done.ok()) done = fs.Rename(copy, path);
  if (done.ok()) return fs.SyncDir(std::filesystem::path(path).parent_path());
  fs.Remove(copy).IgnoreError();
  return done;
}

}  // namespace kvd::utl
