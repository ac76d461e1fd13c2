#include "server/disk/snapshot_file.h"

#include <memory>

#include "base/file_system.h"
#include "server/disk/snapshot_records.h"
#include "storage/image/image_reader.h"
#include "storage/image/image_writer.h"
#include "storage/store.h"

namespace kvd::server {
namespace {

// Calls a GoOn after every kGoOnBytes of records.
class Pace {
 public:
  explicit Pace(GoOn go_on) : go_on_(go_on) {}
  absl::Status Add(size_t bytes) {
    bytes_ += bytes;
    if (bytes_ < kGoOnBytes) return absl::OkStatus();
    bytes_ = 0;
    return go_on_();
  }

 private:
  const GoOn go_on_;
  uint64_t bytes_ = 0;
};

}  // namespace

absl::StatusOr<uint64_t> WriteSnapshotFile(storage::StoreImage& image, base::FileSystem& fs,
                                           const std::string& path, Checksum checksum, GoOn go_on) {
  absl::StatusOr<std::unique_ptr<base::File>> file = fs.Open(path, base::FileSystem::Mode::kCreateNew);
  if (!file.ok()) return file.status();
  storage::image::ImageWriter writer(**file);
  SnapshotRecords records(writer);
  Pace pace(go_on);
  absl::Status status;
  const storage::DamageProbe probe;
  image.ForEachRecord([&](std::string_view bucket, std::string_view key, std::string_view value) {
    status = records.Add(bucket, key, value);
    if (status.ok()) status = pace.Add(key.size() + value.size());
    return status.ok();
  });
  status.Update(probe.status());
  if (!status.ok()) return status;
  absl::StatusOr<uint64_t> size = writer.Finish();
  if (!size.ok()) return size.status();
  if (checksum == Checksum::kAppended) {
    if (absl::Status appended = storage::image::AppendSha256(**file, *size); !appended.ok()) return appended;
  }
  return (*file)->Size();
}

absl::Status ReadSnapshotFile(base::FileSystem& fs, const std::string& path, storage::StoreBuilder& builder,
                              GoOn go_on, BucketFilter is_read) {
  absl::StatusOr<std::unique_ptr<base::File>> file = fs.Open(path, base::FileSystem::Mode::kRead);
  if (!file.ok()) return file.status();
  absl::StatusOr<std::unique_ptr<storage::image::ImageReader>> reader =
      storage::image::ImageReader::Open(**file);
  if (!reader.ok()) return reader.status();
  absl::StatusOr<std::vector<std::string>> buckets = (*reader)->Buckets();
  if (!buckets.ok()) return buckets.status();
  for (const std::string& bucket : *buckets) {
    if (!is_read(bucket)) continue;
    if (absl::Status read = ReadBucket(**reader, bucket, builder, go_on); !read.ok()) return read;
  }
  return absl::OkStatus();
}

absl::Status ReadBucket(const storage::image::ImageReader& reader, const std::string& bucket,
                        storage::StoreBuilder& builder, GoOn go_on) {
  Pace pace(go_on);
  return reader.ForEach(bucket, [&](std::string_view key, std::string_view value) {
    absl::Status added = builder.Add(bucket, key, value);
    return added.ok() ? pace.Add(key.size() + value.size()) : added;
  });
}

}  // namespace kvd::server
